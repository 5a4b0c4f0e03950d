/** Reads and writes JSON with large integers and exact decimals. */

import { randomUUID } from 'node:crypto';

/** Like JSON.stringify, but writes a bigint as a number. */
export function stringify(value: unknown): string {
  let text;
  try {
    text = JSON.stringify(value) as string | undefined;
  } catch {
    // Node 20 has no JSON.rawJSON. An error that no bigint caused is thrown again here.
    const mark = randomUUID();
    text = JSON.stringify(value, (_, item: unknown) =>
      typeof item === 'bigint' ? `${mark}${String(item)}${mark}` : item,
    )
      .replaceAll(`"${mark}`, '')
      .replaceAll(`${mark}"`, '');
  }
  if (text === undefined || ArrayBuffer.isView(value))
    throw new TypeError('JSON cannot represent undefined, a function or a buffer');
  return text;
}

let warned = false;

/** Like JSON.parse, but can keep the digits of unsafe integers and of the fields in `asStrings`. */
export function parse(text: string, asStrings: readonly string[], bigints: boolean): unknown {
  const rounded: unknown = JSON.parse(text); // the code below relies on valid syntax
  const checkIntegers = (bigints || !warned) && /(?:^|[:,[\s-])\d{16}/.test(text);
  if (!asStrings.length && !checkIntegers) return rounded;

  // Node 20 does not show a reviver the source text, so each number is replaced by its index.
  const numbers: string[] = [];
  let inString = false;
  const indexed = text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') inString = !inString;
    return inString || token === '"' ? token : String(numbers.push(token) - 1);
  });
  const restore = (value: unknown, field: string): unknown => {
    if (typeof value === 'number') {
      const digits = numbers[value] ?? '';
      return asStrings.includes(field) ? digits : toNumber(digits, bigints);
    }
    if (Array.isArray(value)) return value.map((item) => restore(item, field));
    if (typeof value !== 'object' || value === null) return value;
    return Object.fromEntries(Object.entries(value).map(([key, v]) => [key, restore(v, key)]));
  };
  return restore(JSON.parse(indexed), '');
}

function toNumber(digits: string, bigints: boolean): number | bigint {
  const number = Number(digits);
  if (Number.isSafeInteger(number) || !/^-?\d+$/.test(digits)) return number;
  if (bigints) return BigInt(digits);
  if (!warned && String(number) !== digits) {
    warned = true;
    process.emitWarning(
      'a large integer in a JSON message was rounded; to keep its digits, decode with ' +
        'json(undefined, { bigints: true }) or list its field in asStrings',
      { code: 'PULSEMQ_ROUNDED_INTEGER' },
    );
  }
  return number;
}
