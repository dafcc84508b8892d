// Builds a Wasm component from a JavaScript project. The working directory has copies of its src/ and wit/.
// usage: node componentize.js PROJECT OUTPUT LOGGING_IMPORT [FEATURE...]

import { copyFile, writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';

import { componentize } from '@bytecodealliance/componentize-js';
import { _addPreopen } from '@bytecodealliance/preview2-shim/filesystem';
import { parse } from 'acorn';
import { build } from 'esbuild';
import rewritePattern from 'regexpu-core';

const [project, output, loggingImport, ...features] = process.argv.slice(2);

/** Returns the plugin's main module. It is bundled only if necessary, because that changes the lines in stack traces. */
async function mainModule() {
  const { metafile, outputFiles } = await build({
    absWorkingDir: project,
    entryPoints: ['src/component.js'],
    bundle: true,
    format: 'esm',
    // A package's build for browsers does without the modules of Node.js.
    platform: 'browser',
    external: ['haptic:*', 'wasi:*'],
    metafile: true,
    write: false,
    logLevel: 'silent',
  });
  const isLocal = (path) => path.startsWith('src/') && !path.includes('node_modules/') && /\.m?js$/.test(path);
  const bundle = withoutPropertyEscapes(outputFiles[0].text);
  if (Object.keys(metafile.inputs).every(isLocal) && bundle === outputFiles[0].text) return './component.js';
  await writeFile('src/haptic-bundle.js', bundle);
  return './haptic-bundle.js';
}

/** Expands `\p{…}` in regular expression literals, because the engine has no Unicode tables. */
function withoutPropertyEscapes(code) {
  const hasEscape = (text) => /\\p\{/i.test(text);
  if (!hasEscape(code)) return code;
  const tokens = [];
  parse(code, { ecmaVersion: 'latest', sourceType: 'module', onToken: tokens });
  for (const { type, value, start, end } of tokens.reverse()) {
    if (type.label !== 'regexp' || !hasEscape(value.pattern)) continue;
    const pattern = rewritePattern(value.pattern, value.flags, { unicodePropertyEscapes: 'transform' });
    code = `${code.slice(0, start)}/${pattern}/${value.flags}${code.slice(end)}`;
  }
  return code;
}

async function writeEntry() {
  await copyFile(new URL('runtime.js', import.meta.url), 'src/haptic-runtime.js');
  const lines = ["import { connect, rejectRandom, stopClock } from './haptic-runtime.js';", `export * from '${await mainModule()}';`];
  if (loggingImport) lines.push(`import { log } from '${loggingImport}';`, 'connect(log);');
  if (!features.includes('clocks')) lines.push('stopClock();');
  if (features.includes('reject-random')) lines.push('rejectRandom();');
  await writeFile('src/haptic-entry.js', lines.join('\n'));
  return resolve('src/haptic-entry.js');
}

// componentize-js reads the WIT through this shim, which opens no directory by default.
_addPreopen(resolve('wit'), resolve('wit'));

try {
  const { component } = await componentize({
    sourcePath: await writeEntry(),
    witPath: resolve('wit'),
    worldName: 'component',
    // Without any of the engine's WASI features, the component imports only haptic's interfaces.
    disableFeatures: ['stdio', 'random', 'clocks', 'http', 'fetch-event'].filter((it) => !features.includes(it)),
  });
  await writeFile(output, component);
} catch (error) {
  process.stderr.write(`${error?.message ?? error}\n`);
  if (error?.errors?.some(({ text }) => text.startsWith('Could not resolve'))) {
    process.stderr.write('install a missing package with `npm install`; the modules of Node.js are not available in a plugin\n');
  }
  process.exitCode = 1;
}
