// Builds a Wasm component from a JavaScript project.
// usage: node componentize.js SOURCE WIT OUTPUT [FEATURE...]

import { writeFile } from 'node:fs/promises';

import { componentize } from '@bytecodealliance/componentize-js';

const [sourcePath, witPath, output, ...features] = process.argv.slice(2);
try {
  const { component } = await componentize({
    sourcePath,
    witPath,
    worldName: 'component',
    // Without any of the engine's WASI features, the component imports only haptic's interfaces.
    disableFeatures: ['stdio', 'random', 'clocks', 'http', 'fetch-event'].filter((it) => !features.includes(it)),
  });
  await writeFile(output, component);
} catch (error) {
  process.stderr.write(`${error?.message ?? error}\n`);
  process.exitCode = 1;
}
