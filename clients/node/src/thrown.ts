/** Describes whatever an application has thrown, which need not be an Error. */

import { inspect } from 'node:util';

/** Also recognizes an error from another realm. Under Jest, that includes Node's own errors. */
export const isError = (thrown: unknown): thrown is Error =>
  thrown instanceof Error || Error.isError(thrown);

/** Like String, which throws for an object without a prototype or with a broken toString. */
export function textOf(thrown: unknown): string {
  try {
    return String(thrown);
  } catch {
    return inspect(thrown, { depth: 0, breakLength: Infinity, customInspect: false });
  }
}

export const messageOf = (thrown: unknown): string =>
  textOf(isError(thrown) ? thrown.message : thrown);

/** Returns the lines of an error's stack trace, innermost call first. */
export const framesOf = (thrown: unknown): string[] =>
  (isError(thrown) && textOf(thrown.stack).match(/^ {4}at .*/gm)) || [];

/** Returns a copy of an error that a process warning prints with its stack trace. */
export function withTrace(error: Error): Error {
  const copy = Object.assign(new Error('', { cause: error }), error);
  const [name, message] = [textOf(error.name), messageOf(error)];
  const detail = framesOf(error).join('\n') || undefined;
  return Object.assign(copy, { name, message, stack: error.stack, detail });
}

/** Emits an error as a process warning. */
export function warn(error: Error & { code?: unknown; detail?: string }): void {
  try {
    process.emitWarning(error);
  } catch {
    // Node rejects an error from another realm, such as Jest's sandbox.
    const code = typeof error.code === 'string' ? error.code : undefined;
    process.emitWarning(error.message, { type: error.name, code, detail: error.detail });
  }
}
