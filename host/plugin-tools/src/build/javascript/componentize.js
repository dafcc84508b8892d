// Builds a Wasm component from a JavaScript project. The working directory has copies of its src/ and wit/.
// usage: node componentize.js PROJECT OUTPUT LOGGING_IMPORT [FEATURE...]

import { copyFile, writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';

import { componentize } from '@bytecodealliance/componentize-js';
import { build } from 'esbuild';

const [project, output, loggingImport, ...features] = process.argv.slice(2);

/** Returns the plugin's main module. Only a plugin with packages is bundled, which changes the lines in stack traces. */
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
  if (Object.keys(metafile.inputs).every(isLocal)) return './component.js';
  await writeFile('src/haptic-bundle.js', outputFiles[0].contents);
  return './haptic-bundle.js';
}

async function writeEntry() {
  await copyFile(new URL('runtime.js', import.meta.url), 'src/haptic-runtime.js');
  const lines = ["import { connect } from './haptic-runtime.js';", `export * from '${await mainModule()}';`];
  if (loggingImport) lines.push(`import { log } from '${loggingImport}';`, 'connect(log);');
  await writeFile('src/haptic-entry.js', lines.join('\n'));
  return resolve('src/haptic-entry.js');
}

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
