// Adapts the JavaScript engine to the plugin sandbox. `haptic plugin build` runs this before the plugin's modules.

// The host truncates a message to fewer bytes, and would count the rest against the plugin's output limit.
const MAX_CHARACTERS = 2048;

// The console's methods for each level.
const METHODS = {
  debug: ['debug', 'trace'],
  info: ['log', 'info', 'dir', 'table', 'group', 'groupCollapsed', 'count'],
  warn: ['warn'],
  error: ['error'],
};

// The host's log function. The build evaluates the modules, and cannot call it.
let log;

/** Sends the console's output to the plugin's log from now on. */
export function connect(hostLog) {
  log = hostLog;
}

for (const [level, methods] of Object.entries(METHODS)) {
  for (const method of methods) redirect(method, level);
}

function redirect(method, level) {
  const original = console[method];
  console[method] = (...values) => {
    if (log) log(level, format(values).slice(0, MAX_CHARACTERS).toWellFormed());
    else original?.apply(console, values);
  };
}

console.assert = (condition, ...values) => {
  if (!condition) console.error('assertion failed:', ...values);
};

function format([first, ...rest]) {
  const substitute = (placeholder) => {
    if (placeholder === '%%') return '%';
    return rest.length > 0 ? describe(rest.shift()) : placeholder;
  };
  const start = typeof first === 'string' && rest.length > 0 ? first.replace(/%[%sdifjoO]/g, substitute) : describe(first);
  return [start, ...rest.map(describe)].join(' ');
}

function describe(value) {
  if (typeof value !== 'object' || value === null || value instanceof Error || value instanceof RegExp) return String(value);
  try {
    return JSON.stringify(value, (_, part) => {
      if (part instanceof Map || part instanceof Set) return [...part];
      return typeof part === 'bigint' ? String(part) : part;
    });
  } catch {
    // The object has a cycle.
    return Object.prototype.toString.call(value);
  }
}

function unavailable(name) {
  return () => {
    throw new Error(`\`${name}\` is not available in a plugin`);
  };
}

// These would trap without a message.
for (const name of ['fetch', 'setTimeout', 'setInterval']) globalThis[name] = unavailable(name);
AbortSignal.timeout = unavailable('AbortSignal.timeout');
globalThis.clearTimeout = globalThis.clearInterval = () => {};
console.time = console.timeLog = console.timeEnd = () => {};

/** Replaces the monotonic clock, which traps in a plugin that is built without clocks. */
export function stopClock() {
  performance.now = () => 0;
}

/** Replaces the secure random numbers, which are the same in every instance of a plugin that is built without WASI. */
export function rejectRandom() {
  const reject = () => {
    throw new Error('secure random numbers need `pure: false` in plugin.yaml');
  };
  for (const name of ['getRandomValues', 'randomUUID']) Object.defineProperty(crypto, name, { value: reject });
}
