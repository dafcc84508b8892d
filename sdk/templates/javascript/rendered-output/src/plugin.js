// Rejects forbidden directives in `haproxy.cfg`.

import { ConfigError, Report, options } from './haptic-plugin.js';
import { sections } from './haptic-view.js';

/** Limits the report to a readable size. */
const MAX_FINDINGS = 20;

/** The validator, created from the plugin's `config`. */
export class Validator {
  #forbidden;

  constructor(config) {
    // The keywords that must not start a line.
    const { forbidden } = options(config, { forbidden: ['debug'] });
    if (!forbidden.every((word) => typeof word === 'string' && word !== '')) {
      throw new ConfigError('`forbidden` must contain only non-empty strings');
    }
    this.#forbidden = new Set(forbidden);
  }

  /** Validates one render. The same request must always produce the same report. */
  validate(request) {
    const report = new Report();
    // A line can be in several sections through `defaults`, and in several variants through `.if`.
    const reported = new Set();
    const reject = (line, column, message) => {
      if (reported.has(line) || reported.size >= MAX_FINDINGS) return;
      reported.add(line);
      report.error({ path: request.config.path, line, column }, message);
    };

    for (const section of sections(request)) {
      // What the view cannot know must not pass.
      for (const { reason } of section.unknown) reject(section.line, 0, `this section cannot be checked, because ${reason}`);

      for (const { words, line, column } of section.variants.flatMap((variant) => variant.directives)) {
        if (this.#forbidden.has(words[0])) reject(line, column, `\`${words[0]}\` must not be used here; remove the line`);
      }
    }
    return report;
  }
}
