// Helpers for writing a haptic plugin: files, lines, positions, reports and configs.
//
// This module does not depend on WebAssembly, so a plugin can be tested locally on in-memory files. See tests/.

/** The number of bytes that `lines` reads at a time. */
const CHUNK_BYTES = 64 << 10;

const LF = 10;

/** The config is invalid, so haptic does not load the plugin. Name the field and the expected value. */
export class ConfigError extends Error {}

/** The plugin itself failed. Report problems with the input as findings instead. */
export class PluginError extends Error {}

/** A filter's value or arguments are invalid. Only the output being rendered with them is skipped. */
export class Refused extends Error {}

/** A filter failed, regardless of its arguments. The whole render fails. */
export class Failed extends Error {}

/** A validator's findings. The verdict is derived from them. */
export class Report {
  warnings = [];
  errors = [];

  /** Adds an error, which blocks publication. Describe the problem and how to fix it. */
  error(position, message) {
    this.errors.push({ ...position, message });
  }

  /** Adds a warning, which does not block publication. */
  warn(position, message) {
    this.warnings.push({ ...position, message });
  }

  /** `valid`, `warning` or `error`. */
  get verdict() {
    if (this.errors.length > 0) return 'error';
    return this.warnings.length > 0 ? 'warning' : 'valid';
  }
}

/**
 * A rendered file. Its content stays in the host until it is read, so read only the range you need. It wraps the
 * contract's file handle, or any object with the methods `path`, `size`, `readAll` and `read`.
 */
export class File {
  #handle;

  constructor(handle) {
    this.#handle = handle;
    /** The path relative to the base directory. */
    this.path = handle.path();
  }

  /** The size in bytes. This does not read the content. */
  get size() {
    return Number(this.#handle.size());
  }

  /** Reads the whole content as a Uint8Array, which may not be valid UTF-8. */
  readAll() {
    return this.#handle.readAll();
  }

  /** Reads up to `length` bytes from `offset`. Returns fewer bytes, or none, at the end of the file. */
  read(offset, length) {
    return this.#handle.read(BigInt(offset), BigInt(length));
  }

  /** Returns a position that refers to the whole file. */
  whole() {
    return { path: this.path, line: 0, column: 0 };
  }

  /** Returns the position of the byte at `offset` in `content`, which must be this file's content. */
  position(content, offset) {
    const end = Math.min(Math.max(offset, 0), content.length);
    let [line, start] = [1, 0];
    for (let feed = content.indexOf(LF); feed !== -1 && feed < end; feed = content.indexOf(LF, start)) {
      line += 1;
      start = feed + 1;
    }
    return { path: this.path, line, column: end - start + 1 };
  }
}

/** One line of a file. `text` is a Uint8Array that excludes the LF but includes a preceding CR. */
export class Line {
  constructor(file, number, text) {
    this.file = file;
    this.number = number;
    this.text = text;
  }

  /** Returns the position of the byte at `index` in this line. Lines and byte columns are 1-based. */
  at(index) {
    return { path: this.file.path, line: this.number, column: index + 1 };
  }
}

/** Yields the lines of a file, buffering one chunk and the current line. A final LF does not start a line. */
export function* lines(file) {
  let [number, offset, pending] = [0, 0, []];
  for (;;) {
    const chunk = file.read(offset, CHUNK_BYTES);
    if (chunk.length === 0) break;
    offset += chunk.length;
    let start = 0;
    for (let feed = chunk.indexOf(LF); feed !== -1; feed = chunk.indexOf(LF, start)) {
      number += 1;
      yield new Line(file, number, joined(pending, chunk.subarray(start, feed)));
      pending = [];
      start = feed + 1;
    }
    // Copy the rest, because a view would keep the whole chunk alive.
    if (start < chunk.length) pending.push(chunk.slice(start));
  }
  if (pending.length > 0) yield new Line(file, number + 1, joined(pending, new Uint8Array()));
}

/** Concatenates the parts of a line from earlier chunks with its end. */
function joined(pending, end) {
  if (pending.length === 0) return end;
  const parts = [...pending, end];
  const line = new Uint8Array(parts.reduce((length, part) => length + part.length, 0));
  let at = 0;
  for (const part of parts) {
    line.set(part, at);
    at += part.length;
  }
  return line;
}

/** Merges `config` over `defaults`. Rejects unknown fields, and values whose type differs from the default's. */
export function options(config, defaults) {
  if (kind(config) !== 'object') throw new ConfigError(`the config must be an object, not ${JSON.stringify(config)}`);
  for (const [name, value] of Object.entries(config)) {
    if (!Object.hasOwn(defaults, name)) {
      const known = Object.keys(defaults).map((known) => `\`${known}\``);
      const expected = known.length > 1 ? `one of ${known.join(', ')}` : (known[0] ?? 'no fields');
      throw new ConfigError(`unknown field \`${name}\`, expected ${expected}`);
    }
    if (kind(value) !== kind(defaults[name])) {
      const [like, found] = [JSON.stringify(defaults[name]), JSON.stringify(value)];
      throw new ConfigError(`\`${name}\` must have the same type as ${like}, got ${found}`);
    }
  }
  return { ...defaults, ...config };
}

function kind(value) {
  if (value === null) return 'null';
  return Array.isArray(value) ? 'list' : typeof value;
}

/** Matches filter arguments to parameters by position or name. Omitted arguments are not in the result. */
export function bind(parameters, positional, named) {
  if (positional.length > parameters.length) {
    throw new Refused(`expected at most ${parameters.length} arguments, got ${positional.length}`);
  }
  const bound = new Map(positional.map((value, index) => [parameters[index], value]));
  for (const [name, value] of named) {
    if (!parameters.includes(name)) {
      const known = parameters.map((known) => `\`${known}\``).join(', ') || 'none';
      throw new Refused(`unknown argument \`${name}\`; valid arguments: ${known}`);
    }
    if (bound.has(name)) throw new Refused(`duplicate argument \`${name}\``);
    bound.set(name, value);
  }
  return bound;
}
