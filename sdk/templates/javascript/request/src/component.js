// Connects plugin.js to the plugin contract. You do not need to edit this file.

import { send } from 'haptic:plugin/http@1.1.0';
import { get } from 'haptic:plugin/secrets@1.1.0';

import { ConfigError, PluginError } from './haptic-plugin.js';
import { Request, host } from './haptic-request.js';
import { Handler } from './plugin.js';

let handler;

host.secret = get;
host.send = (...parts) => {
  try {
    return send(...parts);
  } catch (error) {
    throw typeof error?.payload === 'string' ? new PluginError(error.payload) : error;
  }
};

export const requestHandler = {
  configure(config, settings) {
    try {
      handler = new Handler(JSON.parse(config), JSON.parse(settings));
    } catch (error) {
      throw error instanceof ConfigError ? error.message : `unhandled exception: ${error}\n${error?.stack ?? ''}`;
    }
  },

  handle(request) {
    try {
      const decision = handler.handle(new Request({ ...request, claims: request.claims && JSON.parse(request.claims) }));
      if (!decision?.tag) throw new PluginError('`handle` must return the result of `proceed` or `respond`');
      return decision;
    } catch (error) {
      // Contract errors are thrown as plain objects. Any other exception would trap without a message.
      throw { message: error instanceof PluginError ? error.message : `unhandled exception: ${error}\n${error?.stack ?? ''}` };
    }
  },
};
