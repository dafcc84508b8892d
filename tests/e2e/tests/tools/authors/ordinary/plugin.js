// Filters that use the engine's globals and two packages as ordinary code does.

import Ajv from 'ajv';
import { parse } from 'yaml';

console.log('output during the build');

export class Filters {
  static FILTERS = { log: 'An exercise.', libraries: 'An exercise.', sources: 'An exercise.', unavailable: 'An exercise.' };

  log() {
    console.log('printed', 'ä', 1);
    console.warn('warned %d', 2);
    console.debug({ detail: [1n] }, '\ud800');
    console.time('timer');
    console.timeEnd('timer');
    console.log('x'.repeat(1 << 20));
  }

  libraries() {
    const validate = new Ajv().compile({ type: 'object', required: ['host'] });
    validate(parse('port: 80'));
    return [validate.errors[0].keyword, parse('[1, two]'), new Date('2024-05-03T00:00:00Z').getUTCDay()];
  }

  sources() {
    return [Date.now(), performance.now(), crypto.randomUUID(), Math.random()];
  }

  unavailable(value) {
    const calls = {
      fetch: () => fetch('https://shop.example/'),
      setTimeout: () => setTimeout(() => {}, 1),
      process: () => process.env,
    };
    calls[value]();
  }
}
