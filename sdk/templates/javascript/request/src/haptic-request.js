// Requests, decisions and grants of a request handler.
//
// A handler has a response phase if it has the method `handleResponse`. That gets `{status, headers, context, request}`,
// where the request has no headers, body or claims, and returns a decision.
//
// This module does not depend on WebAssembly, so a unit test can call the handler.
// Header values and bodies arrive as Uint8Arrays. You can pass them as strings or as Uint8Arrays.

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** The source of all grants. component.js or a test sets its functions, which throw a `PluginError`. */
export const host = {};

/**
 * A request as the client sent it, with the header edits of the route's earlier checks.
 *
 * It has `method`, `scheme`, `authority`, `target` (the path and the query, still percent-encoded), `headers` (pairs of
 * a lower-case name and a value), `client`, `route`, `body`, `bodyComplete` and, after `jwt` or `oidc`, `claims`.
 */
export class Request {
  constructor(fields) {
    Object.assign(this, fields);
  }

  /** Returns a header's value as a string, or undefined if it is missing, repeated or not UTF-8. */
  header(name) {
    const fields = this.headers.filter(([other]) => other === name.toLowerCase());
    try {
      return fields.length === 1 ? decoder.decode(fields[0][1]) : undefined;
    } catch {
      return undefined;
    }
  }
}

/** Returns the decision that the request continues, with these edits of its headers and of the response's. */
export function proceed({ request = [], response = [] } = {}) {
  return { tag: 'continue', val: { request, response } };
}

/** Returns the decision that the client gets this response. `headers` are pairs of a name and a value. */
export function respond(status, { headers = [], body = '' } = {}) {
  return { tag: 'respond', val: { status, headers: headers.map(field), body: bytes(body) } };
}

/** Returns the edit that replaces all header fields of the name. */
export function set(name, value) {
  return { tag: 'set', val: field([name, value]) };
}

/** Returns the edit that adds a header field, and keeps the others of the name. */
export function add(name, value) {
  return { tag: 'add', val: field([name, value]) };
}

/** Returns the edit that removes all header fields of the name. */
export function remove(name) {
  return { tag: 'remove', val: name.toLowerCase() };
}

/** Returns the value `NAME/KEY` of a granted Secret as a Uint8Array, or undefined. No grant works in the constructor. */
export function secret(name) {
  return host.secret(name);
}

/** Requests a granted URL, and returns `{status, headers, body}` or throws a `PluginError`. */
export function send(method, url, { headers = [], body = '' } = {}) {
  return host.send(method, url, headers.map(field), bytes(body));
}

/** The values and counters that the instances of a policy share. Only a new counter gets the lifetime of `increment`. */
export const state = {
  get: (key) => host.get(key),
  set: (key, value, ttlSeconds) => host.set(key, bytes(value), ttlSeconds),
  increment: (key, amount, ttlSeconds) => Number(host.increment(key, BigInt(amount), ttlSeconds)),
  remove: (key) => host.remove(key),
};

/** The read-only data files. One read has at most 1 MiB. */
export const data = {
  size: (name) => Number(host.size(name)),
  read: (name, offset, length) => host.read(name, BigInt(offset), length),
};

/** Replaces the percent-encoded path that the backend gets. */
export function setPath(path) {
  host.setPath(path);
}

/** Replaces the query that the backend gets. An empty one removes it. */
export function setQuery(query) {
  host.setQuery(query);
}

/** Keeps up to 1,024 bytes for the `context` of the response phase. */
export function setContext(context) {
  host.setContext(bytes(context));
}

/** Adds to a series of the metric `haptic_request_plugin_events_total`. */
export function count(name, label = '', amount = 1) {
  host.count(name, label, amount);
}

/** Sets a field of the access log. */
export function setLogField(name, value) {
  host.setLogField(name, String(value));
}

function field([name, value]) {
  return [name.toLowerCase(), bytes(value)];
}

function bytes(value) {
  // The bindings create their arrays in another realm, so `instanceof` would not recognize them.
  return ArrayBuffer.isView(value) ? value : encoder.encode(String(value));
}
