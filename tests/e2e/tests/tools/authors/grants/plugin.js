// Uses every grant of haptic:plugin@1.2.0.

import { options } from './haptic-plugin.js';
import * as haptic from './haptic-request.js';

const { data, state } = haptic;

export class Handler {
  constructor(config, settings) {
    options(config, {});
    options(settings, {});
  }

  handle() {
    state.set('a', 'text', 60);
    try {
      state.increment('a', 1, 60);
    } catch (error) {
      haptic.setLogField('note', error.message);
    }
    const value = state.get('a');
    state.remove('a');
    haptic.setPath(`/${new TextDecoder().decode(data.read('file', 1, 2))}`);
    haptic.setQuery(`size=${data.size('file')}&gone=${state.get('a') === undefined}`);
    haptic.setContext(value);
    haptic.count('calls', 'a', 2);
    return haptic.proceed({ request: [haptic.set('x-sum', state.increment('n', -5_000_000_000, 60))] });
  }

  handleResponse({ status, headers, context, request }) {
    if (status === 500) return haptic.respond(503, { body: context });
    return haptic.proceed({ response: [haptic.add('x-seen', `${status} ${headers.length} ${request.method} ${request.route}`)] });
  }
}
