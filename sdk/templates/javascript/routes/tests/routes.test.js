// Tests the plugin locally on lines of the route list. `haptic render --routes` prints such lines.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { File } from '../src/haptic-plugin.js';
import { PATH } from '../src/haptic-routes.js';
import { Validator } from '../src/plugin.js';

/** Validates a route list, and returns the line and the first word of each error. */
function errors(...lines) {
  const content = new TextEncoder().encode(lines.join('\n'));
  const read = (offset, length) => content.slice(Number(offset), Number(offset + length));
  const report = new Validator({}).validate({ files: [new File({ path: () => PATH, read })] });
  return report.errors.map(({ line, message }) => [line, message.split(' ')[0]]);
}

test('only a public route without an exemption is reported', () => {
  const found = errors(
    '{"action":"forward","access":{"login":true,"methods":["future"]},"future":{}}',
    '{"action":"forward","access":{"networks":["10.0.0.0/8"]}}',
    '{"action":"forward","owner":{"labels":{"example.com/public":"true"},"future":1}}',
    '{"action":"forward","match":{"type":"prefix","path":"/.well-known/acme-challenge"}}',
    '{"action":"forward","match":{"type":"regex","path":"/.well-known/acme-challenge/|/admin"}}',
  );
  assert.deepEqual(found, [[5, '*/.well-known/acme-challenge/|/admin']]);
});
