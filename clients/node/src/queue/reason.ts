/** The reason that a worker reports for a failed job: docs/protocol/settle.md. */

import { framesOf, textOf } from '../thrown.js';

const reasonBytesMax = 1024;

/** Shortens a text to a size in UTF-8, without splitting a character. */
export function cut(text: string, bytes = reasonBytesMax): string {
  if (text.length * 3 <= bytes) return text;
  return text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(bytes)).read);
}

/** Returns the error and as much of its stack trace as fits, up to the function named `caller`. */
export function reasonFor(thrown: unknown, caller: string): string {
  let reason = `${cut(textOf(thrown), reasonBytesMax / 2)}\nStack trace:`;
  const header = reason;
  for (const frame of framesOf(thrown)) {
    if (frame.includes(` ${caller} (`)) break;
    if (frame.includes('node:internal')) continue;
    const line = `\n${cut(frame.slice('    at '.length)).replace(/[^ (]*[/\\]/g, '')}`;
    if (Buffer.byteLength(reason + line) > reasonBytesMax) break;
    reason += line;
  }
  return reason === header ? textOf(thrown) : reason;
}
