/** Reads and writes JSON without rounding large integers. */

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

/** Like JSON.parse, but keeps the digits of large integers and of the fields in `asStrings`. */
export function parse(text: string, asStrings: readonly string[]): unknown {
  const rounded: unknown = JSON.parse(text); // the code below relies on valid syntax
  if (!asStrings.length && !/(?:^|[:,[\s-])\d{16}/.test(text)) return rounded;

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
      return asStrings.includes(field) ? digits : toNumber(digits);
    }
    if (Array.isArray(value)) return value.map((item) => restore(item, field));
    if (typeof value !== 'object' || value === null) return value;
    return Object.fromEntries(Object.entries(value).map(([key, v]) => [key, restore(v, key)]));
  };
  return restore(JSON.parse(indexed), '');
}

/** Every number that JSON.stringify writes is read as a number again. */
function toNumber(digits: string): number | bigint {
  const number = Number(digits);
  return /^-?\d{16,}$/.test(digits) && String(number) !== digits ? BigInt(digits) : number;
}
