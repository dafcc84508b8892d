// Rejects requests from outdated clients.

import { ConfigError, options } from './haptic-plugin.js';
import { proceed, respond, set } from './haptic-request.js';

const VERSION = /^[0-9]{1,9}$/;

/** The request handler of one policy, created from the operator's `config` and the policy's `settings`. */
export class Handler {
  #header;
  #minVersion;

  constructor(config, settings) {
    // The header with the client's version.
    this.#header = options(config, { header: 'x-client-version' }).header.toLowerCase();
    // The oldest version that may continue.
    this.#minVersion = options(settings, { minVersion: 1 }).minVersion;
    if (!Number.isInteger(this.#minVersion) || this.#minVersion < 0) {
      throw new ConfigError('`minVersion` must be an integer that is not negative');
    }
  }

  /** Decides on one request. It must not be async. */
  handle(request) {
    const version = request.header(this.#header) ?? '';
    if (!VERSION.test(version) || Number(version) < this.#minVersion) {
      const body = `${this.#header} must be at least ${this.#minVersion}\n`;
      return respond(400, { headers: [['content-type', 'text/plain']], body });
    }
    return proceed({
      request: [set('x-verified-version', Number(version))],
      response: [set('x-min-version', this.#minVersion)],
    });
  }
}
