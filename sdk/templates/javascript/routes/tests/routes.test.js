// Tests the plugin locally on lines of the route list. `haptic render --routes` prints such lines.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { File } from '../src/haptic-plugin.js';
import { CHANGES_PATH, PATH, Route } from '../src/haptic-routes.js';
import { Validator } from '../src/plugin.js';

/** Validates a route list or its changes, and returns the line and the first word of each error. */
function errors(path, ...lines) {
  const content = new TextEncoder().encode(lines.join('\n'));
  const read = (offset, length) => content.slice(Number(offset), Number(offset + length));
  const report = new Validator({}).validate({ files: [new File({ path: () => path, read })] });
  return report.errors.map(({ line, message }) => [line, message.split(' ')[0]]);
}

test('only a public route without an exemption is reported', () => {
  const found = errors(
    PATH,
    '{"action":"forward","access":{"login":true,"methods":["future"]},"future":{}}',
    '{"action":"forward","access":{"networks":["10.0.0.0/8"]}}',
    '{"action":"forward","owner":{"labels":{"example.com/public":"true"},"future":1}}',
    '{"action":"forward","owner":{},"match":{"type":"prefix","path":"/.well-known/acme-challenge"}}',
    '{"action":"error","owner":{},"match":{"type":"regex","path":"/.well-known/acme-challenge/|/admin"}}',
    '{"action":"forward","owner":{},"rewrites":["path"],"match":{"type":"begin","path":"/.well-known/acme-challenge/"}}',
    '{"action":"forward","protocol":"tcp"}',
  );
  assert.deepEqual(found, [
    [5, '*/.well-known/acme-challenge/|/admin'],
    [6, '*/.well-known/acme-challenge/'],
  ]);
});

test('only the changed routes are read', () => {
  assert.deepEqual(errors(CHANGES_PATH, '9 {"action":"forward","owner":{}}'), [[9, '*']]);
});

test('a route has every field of the list', () => {
  const fields = JSON.parse(readFileSync(new URL('../cases/every-field/files/routes.v1.jsonl', import.meta.url), 'utf8'));
  assert.deepEqual({ ...new Route(1, fields) }, fields);
});
