/** Reads and writes JSON with large integers and exact decimals. */

/** The parts of JSON that TypeScript's libraries do not declare yet. */
declare const JSON: {
  rawJSON(text: string): unknown;
  parse(
    text: string,
    reviver: (key: string, value: unknown, context: { source: string }) => unknown,
  ): unknown;
} & typeof globalThis.JSON;

/** Like JSON.stringify, but writes a bigint as a number. */
export function stringify(value: unknown): string {
  let text;
  try {
    text = JSON.stringify(value) as string | undefined;
  } catch {
    // A replacer is slow, so it is the second choice. An error that no bigint caused recurs here.
    text = JSON.stringify(value, (_, item: unknown) =>
      typeof item === 'bigint' ? JSON.rawJSON(String(item)) : item,
    );
  }
  if (text === undefined || ArrayBuffer.isView(value))
    throw new TypeError('JSON cannot represent undefined, a function or a buffer');
  return text;
}

/** Like JSON.parse, but can keep the digits of unsafe integers and of the fields in `asStrings`. */
export function parse(text: string, asStrings: readonly string[], bigints: boolean): unknown {
  const checkIntegers = bigints && /(?:^|[:,[\s-])\d{16}/.test(text);
  if (!asStrings.length && !checkIntegers) return JSON.parse(text);

  // A reviver does not know which field an array belongs to, so a second pass converts the numbers.
  const numbers: string[] = [];
  const indexed = JSON.parse(text, (_, value, { source }) =>
    typeof value === 'number' ? numbers.push(source) - 1 : value,
  );
  const restore = (value: unknown, field: string): unknown => {
    if (typeof value === 'number') {
      const digits = numbers[value] ?? '';
      return asStrings.includes(field) ? digits : toNumber(digits, bigints);
    }
    if (Array.isArray(value)) return value.map((item) => restore(item, field));
    if (typeof value !== 'object' || value === null) return value;
    return Object.fromEntries(Object.entries(value).map(([key, v]) => [key, restore(v, key)]));
  };
  return restore(indexed, '');
}

function toNumber(digits: string, bigints: boolean): number | bigint {
  const number = Number(digits);
  return bigints && !Number.isSafeInteger(number) && /^-?\d+$/.test(digits)
    ? BigInt(digits)
    : number;
}
