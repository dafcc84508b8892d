// Tests the plugin locally against the cases in cases/. Add your own tests here.

import assert from 'node:assert/strict';
import { readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';

import { ConfigError, PluginError } from '../src/haptic-plugin.js';
import { Request, host } from '../src/haptic-request.js';
import { Handler } from '../src/plugin.js';

const CASES = fileURLToPath(new URL('../cases', import.meta.url));

const encode = (text = '') => new TextEncoder().encode(text);
const decode = (bytes) => new TextDecoder().decode(bytes);

function fields(lines = []) {
  return lines.map((line) => line.match(/^([^:]+): ?(.*)$/s)).map(([, name, value]) => [name.toLowerCase(), encode(value)]);
}

const effects = new Set();

/** Gives the plugin the grants of a case. Its state never expires, and only `haptic plugin test` enforces limits. */
function grant({ secrets = {}, http = [] }) {
  const state = new Map();
  const file = (name) => readFileSync(join(CASES, '../data', name));
  Object.assign(host, {
    get: (key) => state.get(key),
    set: (key, value) => void state.set(key, value),
    remove: (key) => void state.delete(key),
    increment(key, amount) {
      const value = state.has(key) ? decode(state.get(key)) : '0';
      if (!/^-?[0-9]+$/.test(value)) throw new PluginError('the value is not a counter, or the counter would overflow');
      state.set(key, encode(String(BigInt(value) + amount)));
      return BigInt(value) + amount;
    },
    size: (name) => file(name).length,
    read: (name, offset, length) => file(name).subarray(Number(offset), Number(offset) + length),
    setPath: (path) => effects.add(`path: ${path}`),
    setQuery: (query) => effects.add(`query: ${query}`),
    setContext: (context) => effects.add(`context: ${decode(context)}`),
    count: (name, label, amount) => effects.add(`count: ${name}(${label}) +${amount}`),
    setLogField: (name, value) => effects.add(`log: ${name}=${value}`),
  });
  host.secret = (name) => (Object.hasOwn(secrets, name) ? encode(secrets[name]) : undefined);
  host.send = (method, url) => {
    const call = http.find((call) => (call.method ?? 'GET') === method && call.url === url);
    assert.ok(call, `the case has no response for \`${method} ${url}\``);
    if (call.response === undefined) throw new PluginError(call.error);
    return { status: call.response.status, headers: fields(call.response.headers), body: encode(call.response.body) };
  };
}

/** Builds a request from its form in a case. */
function request({ method = 'GET', url, headers, client = '192.0.2.1', route = 'test', body, bodyComplete = true, claims }) {
  const [, scheme, authority, target] = url.match(/^(\w+):\/\/([^/?]*)\/?(.*)$/s);
  const parts = { target: `/${target}`, headers: [['host', encode(authority)], ...fields(headers)], body: encode(body) };
  return new Request({ method, scheme, authority, client, route, bodyComplete, claims, ...parts });
}

/** Returns the decision in the form of a case's `expect`. */
function decide(handler, text) {
  const line = ([name, value]) => `${name}: ${decode(value)}`;
  const edit = ({ tag, val }) => ({ [tag]: tag === 'remove' ? val : line(val) });
  try {
    const head = text.response;
    const { tag, val } = head
      ? handler.handleResponse({ ...head, headers: fields(head.headers), context: encode(head.context), request: request(text) })
      : handler.handle(request(text));
    const parts =
      tag === 'respond'
        ? { status: val.status, headers: val.headers.map(line), body: decode(val.body) }
        : { request: val.request.map(edit), response: val.response.map(edit) };
    return { [tag]: Object.fromEntries(Object.entries(parts).filter(([, part]) => part.length !== 0)) };
  } catch (error) {
    effects.clear();
    if (error instanceof PluginError) return { failed: error.message };
    throw error;
  }
}

for (const name of readdirSync(CASES)) {
  const document = JSON.parse(readFileSync(join(CASES, name, 'case.json'), 'utf8'));
  test(`${name}: ${document.description}`, () => {
    let handler;
    grant({});
    try {
      handler = new Handler(document.config ?? {}, document.settings ?? {});
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      assert.deepEqual({ config_refused: error.message }, document.expect);
      return;
    }
    assert.equal(document.expect, undefined, 'the plugin accepted its config and settings');
    grant(document);
    for (const text of document.requests ?? []) {
      effects.clear();
      assert.deepEqual(decide(handler, text), text.expect);
      assert.deepEqual(effects, new Set(text.effects));
    }
  });
}
