import { race } from '../src/waiting.js';

type Warning = Error & { code?: string; detail?: string };

/** Resolves to the next process warning that matches. */
export async function warning(pattern = /^/): Promise<Warning> {
  const { promise, resolve } = Promise.withResolvers<Warning>();
  const listener = (found: Warning): void => {
    if (pattern.test(String(found))) resolve(found);
  };
  process.on('warning', listener);
  try {
    return await race(promise, AbortSignal.timeout(60_000));
  } finally {
    process.off('warning', listener);
  }
}
