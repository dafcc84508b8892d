// Connects plugin.js to the plugin contract. You do not need to edit this file.

import { read, size } from 'haptic:plugin/data@1.2.0';
import { setContext, setPath, setQuery } from 'haptic:plugin/exchange@1.2.0';
import { send } from 'haptic:plugin/http@1.2.0';
import { get as secret } from 'haptic:plugin/secrets@1.2.0';
import { get, increment as incrementUnsigned, remove, set } from 'haptic:plugin/state@1.2.0';
import { count, setLogField } from 'haptic:plugin/telemetry@1.2.0';

import { ConfigError, PluginError } from './haptic-plugin.js';
import { Request, host } from './haptic-request.js';
import { Handler } from './plugin.js';

let handler;

// componentize-js traps on a negative 64-bit argument (its issue 343). For this call, its bindings therefore convert to
// the unsigned number with the same bits. They have their own global object.
const bindingsBigInt = incrementUnsigned.constructor('return BigInt')();
function increment(...parts) {
  const { asIntN, asUintN } = bindingsBigInt;
  bindingsBigInt.asIntN = asUintN;
  try {
    return incrementUnsigned(...parts);
  } finally {
    bindingsBigInt.asIntN = asIntN;
  }
}

const imports = { secret, send, get, set, increment, remove, size, read, setPath, setQuery, setContext, count, setLogField };
for (const [name, call] of Object.entries(imports)) {
  host[name] = (...parts) => {
    try {
      return call(...parts);
    } catch (error) {
      throw typeof error?.payload === 'string' ? new PluginError(error.payload) : error;
    }
  };
}

function decide(call) {
  try {
    const decision = call();
    if (!decision?.tag) throw new PluginError('a handler must return the result of `proceed` or `respond`');
    return decision;
  } catch (error) {
    // Contract errors are thrown as plain objects. Any other exception would trap without a message.
    throw { message: error instanceof PluginError ? error.message : `unhandled exception: ${error}\n${error?.stack ?? ''}` };
  }
}

export const requestHandler = {
  configure(config, settings) {
    try {
      handler = new Handler(JSON.parse(config), JSON.parse(settings));
    } catch (error) {
      throw error instanceof ConfigError ? error.message : `unhandled exception: ${error}\n${error?.stack ?? ''}`;
    }
  },

  handle(request) {
    return decide(() => handler.handle(new Request({ ...request, claims: request.claims && JSON.parse(request.claims) })));
  },
};

export const responseHandler = {
  isEnabled: () => typeof handler.handleResponse === 'function',

  handleResponse({ status, headers, context, ...fields }) {
    const request = new Request({ ...fields, headers: [], body: new Uint8Array(), bodyComplete: false });
    return decide(() => handler.handleResponse({ status, headers, context, request }));
  },
};
