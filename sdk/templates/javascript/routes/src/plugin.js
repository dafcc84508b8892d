// Requires a login on every public route.

import { Report, options } from './haptic-plugin.js';
import { routes } from './haptic-routes.js';

/** The validator, created from the plugin's `config`. */
export class Validator {
  constructor(config) {
    // There are no settings, so this rejects any field.
    options(config, {});
  }

  /** Validates one render. The same request must always produce the same report. */
  validate(request) {
    const report = new Report();
    for (const route of routes(request)) {
      if (!route.isPublic || route.isUnder('/.well-known/acme-challenge/')) continue;
      if (!route.hasLabel('example.com/public', 'true')) {
        report.error(route.position, `${route} needs a login, or the label example.com/public=true`);
      }
    }
    return report;
  }
}
