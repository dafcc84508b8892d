// The route list: every route of a render, with its effective policy. `haptic docs plugins/routes` describes the fields.
//
// A field that the list omits is empty, false or undefined. The list may gain fields and values.

import { PluginError, lines } from './haptic-plugin.js';

/** The path of the list among the request's files. */
export const PATH = 'routes.v1.jsonl';

/** The path of the changed lines, each after its number and a space. Without it, all routes count as changed. */
export const CHANGES_PATH = 'routes.v1.changed';

/** The most characters of a route's name, so that tenants' long paths do not exhaust the plugin's output limit. */
const MAX_NAME_CHARACTERS = 120;

/**
 * @typedef {object} Owner
 * @property {string} kind
 * @property {string} namespace
 * @property {string} name
 * @property {string} created Its `creationTimestamp`. An older object has a smaller text.
 * @property {Record<string, string>} labels
 * @property {Record<string, string>} [annotations] Only if the operator has named `annotations` in `validators`.
 * @property {Record<string, string>} [namespaceLabels] Only if the configuration watches `namespaces`.
 * @property {Record<string, string>} [namespaceAnnotations] Only if both conditions hold.
 *
 * @typedef {object} Listener
 * @property {string} name
 * @property {string} gateway `NAMESPACE/NAME`, for a listener of a Gateway.
 * @property {string} port A number as text, or `http` or `https` for a shared port.
 *
 * @typedef {object} Match
 * @property {string} type `exact`, `prefix`, `begin`, `regex` or `any`.
 * @property {string} path
 * @property {boolean} ignoreCase
 * @property {string[]} conditions Further tests, such as `method POST`.
 *
 * @typedef {object} Backend
 * @property {string} name
 * @property {number} [weight]
 * @property {string} [namespace]
 * @property {string} [service]
 * @property {string} [port]
 * @property {number} [portNumber]
 * @property {string} [role] `mirror` or `errors`. Undefined for an ordinary backend.
 * @property {boolean} [verified] Whether HAProxy uses TLS to it, and verifies its certificate.
 *
 * @typedef {object} Tls
 * @property {string} certificate `own`, `other` or `default`. Empty without TLS.
 * @property {boolean} valid This certificate names the host.
 * @property {string[]} hosts All host names in the `spec.tls` of an Ingress.
 * @property {boolean} pending The owner names a Secret for the host that is not in use yet.
 * @property {boolean} required
 * @property {boolean} passthrough
 *
 * @typedef {object} Access Only `login` and `networks` are guarantees.
 * @property {boolean} login Every request needs credentials to reach a backend.
 * @property {string[]} networks The only networks that reach a backend without credentials. Empty if any client can.
 * @property {string[]} methods Of `password`, `apiKey`, `jwt`, `oidc`, `external` and `clientCertificate`.
 * @property {string[]} plugins
 * @property {string[]} firewalls
 *
 * @typedef {object} Limits
 * @property {{perSecond: number, burst: number}[]} rates
 * @property {boolean} sharedRate
 * @property {number} [connections]
 * @property {number} [bodyBytes]
 * @property {number} [bytesPerSecond]
 */

/**
 * Yields the routes one by one. Throws a `PluginError` if the operator has not enabled the list.
 *
 * @param {{files: import('./haptic-plugin.js').File[]}} request
 * @returns {Generator<Route>}
 */
export function* routes(request) {
  const file = request.files.find((file) => file.path === PATH);
  if (file === undefined) {
    throw new PluginError("the request has no route list; set `routes: v1` on this plugin's entry in `validators`");
  }
  const decoder = new TextDecoder();
  for (const line of lines(file)) yield parse(line.number, decoder.decode(line.text));
}

/**
 * Yields the routes that have changed since the last request or had a finding in it, with all others of their hosts.
 * The plugin must report each violation in them, because a route without a finding is not marked again.
 *
 * @param {{files: import('./haptic-plugin.js').File[]}} request
 * @returns {Generator<Route>}
 */
export function* changedRoutes(request) {
  const file = request.files.find((file) => file.path === CHANGES_PATH);
  if (file === undefined) {
    yield* routes(request);
    return;
  }
  const decoder = new TextDecoder();
  for (const line of lines(file)) {
    const text = decoder.decode(line.text);
    yield parse(Number.parseInt(text, 10), text.slice(text.indexOf(' ') + 1));
  }
}

/** One host and one match. As a string, it is its host and path, shortened and printable, which suits a message. */
export class Route {
  #line;

  constructor(line, fields) {
    this.#line = line;
    /** @type {Owner | undefined} The object that declares the route. A route of the configuration itself has none. */
    this.owner = fields.owner && { kind: '', namespace: '', name: '', created: '', labels: {}, ...fields.owner };
    /** @type {Listener | undefined} Undefined on the ports of the Ingresses. */
    this.listener = fields.listener && { name: '', gateway: '', port: '', ...fields.listener };
    /** @type {string} A name or a wildcard. Empty for any host. */
    this.host = fields.host ?? '';
    /** @type {string} `http`, `grpc`, `tls` or `tcp`. */
    this.protocol = fields.protocol ?? '';
    /** @type {Match} */
    this.match = { type: '', path: '', ignoreCase: false, conditions: [], ...fields.match };
    /** @type {string} `forward`, `redirect`, `respond`, `closed`, `error` or `conflict`. */
    this.action = fields.action;
    /** @type {string} The name of its IngressClass or GatewayClass. */
    this.class = fields.class ?? '';
    /** @type {string[]} `path` and `host`, if they may differ at the backend. */
    this.rewrites = fields.rewrites ?? [];
    /** @type {Backend[]} */
    this.backends = fields.backends ?? [];
    /** @type {Tls} */
    this.tls = {
      certificate: '',
      valid: false,
      hosts: [],
      pending: false,
      required: false,
      passthrough: false,
      ...fields.tls,
    };
    /** @type {Access} */
    this.access = { login: false, networks: [], methods: [], plugins: [], firewalls: [], ...fields.access };
    /** @type {Limits} */
    this.limits = { rates: [], sharedRate: false, ...fields.limits };
    /** @type {Record<string, unknown>} The merged options that are set, under the names of RoutePolicy's fields. */
    this.options = fields.options ?? {};
    /** @type {boolean} A validator has rejected the route. It is listed only to be reviewed again. */
    this.skipped = fields.skipped ?? false;
  }

  /**
   * Whether any client can reach a backend without credentials. The action `error` counts, because such a route
   * forwards requests as soon as its Service exists.
   */
  get isPublic() {
    return ['forward', 'error'].includes(this.action) && !this.access.login && this.access.networks.length === 0;
  }

  /**
   * Returns whether the route takes only paths below `directory`. A regular expression never counts, because it can
   * take any path, however it starts.
   *
   * @param {string} directory Must end with `/`.
   */
  isUnder(directory) {
    const { type, path } = this.match;
    if (type === 'prefix') return `${path}/`.startsWith(directory);
    return (type === 'exact' || type === 'begin') && path.startsWith(directory);
  }

  /**
   * Returns whether the owner has this label with this value.
   *
   * @param {string} name
   * @param {string} value
   */
  hasLabel(name, value) {
    return this.owner?.labels[name] === value;
  }

  /** The position for `report.error` and `report.warn` that puts a finding on the route's owner. */
  get position() {
    return { path: PATH, line: this.#line, column: 1 };
  }

  toString() {
    const characters = [...`${this.host || '*'}${this.match.path}`];
    const name = characters.slice(0, MAX_NAME_CHARACTERS).map(printable).join('');
    return characters.length > MAX_NAME_CHARACTERS ? `${name}…` : name;
  }
}

function parse(number, text) {
  const invalid = () =>
    new PluginError(`line ${number} of ${PATH} is not a route; \`haptic render --routes\` prints a valid list`);
  let fields;
  try {
    fields = JSON.parse(text);
  } catch {
    throw invalid();
  }
  if (typeof fields?.action !== 'string') throw invalid();
  return new Route(number, fields);
}

/** Replaces a control character. */
function printable(character) {
  return character < ' ' || (character >= '\x7f' && character <= '\x9f') ? '\ufffd' : character;
}
