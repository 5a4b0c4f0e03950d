/** Checking options, which plain JavaScript may get wrong, and filling in what is left out. */

import { types } from 'node:util';

const choices: Record<string, unknown[] | undefined> = {
  compression: ['none', 'gzip', 'snappy', 'lz4', 'zstd'],
  whenFull: ['wait', 'refuse'],
  start: ['earliest', 'latest'],
  reset: ['stop', 'earliest', 'latest'],
  mode: ['pull', 'push'],
  catchUp: ['latest', 'all', 'none'],
};

export type Filled<Options, Key extends keyof Options> = Options & Required<Pick<Options, Key>>;

export function withDefaults<Options extends object, Key extends keyof Options>(
  options: Options,
  defaults: Required<Pick<Options, Key>>,
): Filled<Options, Key> {
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  for (const [name, value] of given) {
    const least = name === 'linger' ? 0 : 1;
    const numeric =
      name === 'linger' || typeof value === 'number' || typeof defaults[name as Key] === 'number';
    if (
      numeric &&
      value !== false &&
      !(Number.isInteger(value) && value >= least && value < 2 ** 31)
    ) {
      throw new RangeError(
        `${name} is ${String(value)}; it must be an integer from ${least} to 2^31-1`,
      );
    }
    if (choices[name]?.includes(value) === false && !types.isDate(value)) {
      throw new RangeError(
        `${name} is ${String(value)}; it must be one of ${choices[name].join(', ')}`,
      );
    }
  }
  return { ...defaults, ...(Object.fromEntries(given) as Options) };
}

/** Takes an offset as a bigint, or as a number where that is exact. */
export function toOffset(offset: bigint | number): bigint {
  if (offset < 0 || offset >= 2 ** (typeof offset === 'number' ? 53 : 63)) {
    throw new RangeError(
      `offset is ${String(offset)}; it must be a non-negative integer, and a bigint from 2^53 up`,
    );
  }
  return BigInt(offset);
}
