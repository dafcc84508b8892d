// Tests the plugin locally against the cases in cases/. Add your own tests here.

import assert from 'node:assert/strict';
import { existsSync, readFileSync, readdirSync } from 'node:fs';
import { join, relative, sep } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';

import { ConfigError, Failed, File, PluginError, Refused, lines } from '../src/haptic-plugin.js';
import * as plugin from '../src/plugin.js';

const CASES = fileURLToPath(new URL('../cases', import.meta.url));

/** An in-memory fake of the contract's file handle. */
class MemoryFile {
  constructor(path, content) {
    Object.assign(this, { name: path, content: new Uint8Array(content) });
  }

  path() {
    return this.name;
  }

  size() {
    return BigInt(this.content.length);
  }

  readAll() {
    return this.content.slice();
  }

  read(offset, length) {
    return this.content.slice(Number(offset), Number(offset + length));
  }
}

function file(path, content) {
  return new File(new MemoryFile(path, content));
}

function filesBelow(directory) {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    return entry.isDirectory() ? filesBelow(path) : [path];
  });
}

/** Runs the validator on a case and returns its report. */
function report(document, directory) {
  const root = join(directory, 'files');
  const files = new Map(filesBelow(root).map((path) => [relative(root, path).split(sep).join('/'), readFileSync(path)]));
  const subject = document.file ?? 'haproxy.cfg';
  const checked = file(subject, files.get(subject));
  files.delete(subject);
  const others = [...files].sort(([a], [b]) => (a < b ? -1 : 1)).map(([path, content]) => file(path, content));
  const [one, rest] = document.file === undefined ? ['config', 'files'] : ['file', 'dataFiles'];
  try {
    const validator = new plugin.Validator(document.config ?? {});
    const { verdict, warnings, errors } = validator.validate({ [one]: checked, [rest]: others, now: document.now ?? 0 });
    return { result: verdict, warnings, errors };
  } catch (error) {
    if (error instanceof ConfigError) return { config_refused: error.message };
    if (error instanceof PluginError) return { failed: error.message };
    throw error;
  }
}

/** Calls a filter and returns its result. */
function answer(config, { filter, value, positional = [], named = {} }) {
  try {
    return { answer: new plugin.Filters(config)[filter](value, positional, Object.entries(named)) };
  } catch (error) {
    if (error instanceof Refused) return { refused: error.message };
    if (error instanceof Failed) return { failed: error.message };
    throw error;
  }
}

for (const name of readdirSync(CASES)) {
  const document = JSON.parse(readFileSync(join(CASES, name, 'case.json'), 'utf8'));
  const skip = existsSync(join(CASES, name, 'manifests')) && 'only `haptic plugin test` renders manifests';
  test(`${name}: ${document.description}`, { skip }, () => {
    if (document.calls === undefined) {
      assert.deepEqual(report(document, join(CASES, name)), document.expect);
    }
    for (const call of document.calls ?? []) {
      assert.deepEqual(answer(document.config ?? {}, call), call.expect);
    }
  });
}

function split(content) {
  const text = new TextDecoder();
  return [...lines(file('f', new TextEncoder().encode(content)))].map((line) => [line.number, text.decode(line.text)]);
}

test('the last line needs no line feed', () => {
  assert.deepEqual(split(''), []);
  assert.deepEqual(split('\n'), [[1, '']]);
  assert.deepEqual(split('a\r\n\nb'), [[1, 'a\r'], [2, ''], [3, 'b']]);
});

test('reads a line longer than a chunk', () => {
  const long = 'x'.repeat(200_000);
  assert.deepEqual(split(`${long}\n${long}`), [[1, long], [2, long]]);
});

test('handles a line feed at a chunk boundary', () => {
  for (const length of [65_535, 65_536, 131_071, 131_072]) {
    const long = 'x'.repeat(length);
    assert.deepEqual(split(`${long}\n`), [[1, long]]);
    assert.deepEqual(split(`${long}\n\ny`), [[1, long], [2, ''], [3, 'y']]);
  }
});

test('reads a line of the maximum file size', () => {
  const [first, second] = lines(file('f', new Uint8Array(32 << 20).fill(120, 0, -2).fill(10, -2, -1)));
  assert.deepEqual([first.text.length, second.text.length], [(32 << 20) - 2, 1]);
});

test('converts an offset to line and column', () => {
  const content = new TextEncoder().encode('ab\ncd\n');
  const place = (offset) => file('f', content).position(content, offset);
  assert.deepEqual(place(2), { path: 'f', line: 1, column: 3 });
  assert.deepEqual(place(3), { path: 'f', line: 2, column: 1 });
  assert.deepEqual(place(600), { path: 'f', line: 3, column: 1 });
});
