// Requires a login on every public route.

import { Report, options } from './haptic-plugin.js';
import { changedRoutes } from './haptic-routes.js';

/** The validator, created from the plugin's `config`. */
export class Validator {
  constructor(config) {
    // There are no settings, so this rejects any field.
    options(config, {});
  }

  /** Validates one render. The same request must always produce the same report. */
  validate(request) {
    const report = new Report();
    for (const route of changedRoutes(request)) {
      const isChallenge = route.isUnder('/.well-known/acme-challenge/') && !route.rewrites.includes('path');
      // A route without an owner, such as a TCP service, is the operator's own and can have no label.
      if (!route.isPublic || isChallenge || route.owner === undefined) continue;
      if (!route.hasLabel('example.com/public', 'true')) {
        report.error(route.position, `${route} needs a login, or the label example.com/public=true`);
      }
    }
    return report;
  }
}
