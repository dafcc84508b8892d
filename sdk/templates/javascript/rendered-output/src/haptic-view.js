// Reads the view of haproxy.cfg. `haptic docs plugins/config-view` describes its fields.

import { PluginError, lines } from './haptic-plugin.js';

/** The path of the view among a request's files. */
export const VIEW_PATH = 'haproxy.v1.jsonl';

/** Yields the sections of haproxy.cfg. */
export function* sections({ files }) {
  const view = files.find((file) => file.path === VIEW_PATH);
  if (!view) throw new PluginError('the request has no view; set `configView: v1` in plugin.yaml, and build again');

  const decoder = new TextDecoder();
  for (const line of lines(view)) yield JSON.parse(decoder.decode(line.text));
}
