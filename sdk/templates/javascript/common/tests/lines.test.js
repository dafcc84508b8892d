// Tests the helpers for lines and positions. Add your own unit tests next to this file.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { File, lines } from '../src/haptic-plugin.js';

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
