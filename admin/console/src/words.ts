// Formats numbers and times for people. admin/words does the same for the command line.
import { state } from "./state";
import { wallTime } from "./times";

function short(n: number): string {
  return Math.abs(n) >= 10 ? exact(Math.round(n)) : String(Math.round(n * 10) / 10);
}

export function exact(n: number): string {
  return n.toLocaleString("en-US");
}

export function count(n: number): string {
  if (n >= 999_500) return `${short(n / 1e6)} M`;
  return n >= 9_999.5 ? `${short(n / 1e3)} k` : short(n);
}

export function counted(n: number, noun: string): string {
  return `${exact(n)} ${noun}${n === 1 ? "" : "s"}`;
}

export function bytes(n: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(n, 1)) / 10));
  return `${short(n / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

export function seconds(s: number): string {
  if (s === 0) return "0 s";
  if (s < 1e-3) return `${short(s * 1e6)} µs`;
  if (s < 1) return `${short(s * 1e3)} ms`;
  if (s < 120) return `${short(s)} s`;
  if (s < 7200) return `${short(s / 60)} min`;
  return s < 172_800 ? `${short(s / 3600)} h` : `${short(s / 86_400)} d`;
}

export function percent(share: number): string {
  return `${short(share * 100)}%`;
}

/** The time of day, with the date when that is not today's. */
export function clock(time: string | number, milliseconds = false): string {
  const text = wallTime(new Date(time));
  const today = text.slice(0, 10) === wallTime(new Date()).slice(0, 10);
  return text.slice(today ? 11 : 0, milliseconds ? 23 : 19).replace("T", " ");
}

/** For a time that users may expect in another time zone. */
export function clockWithZone(time: string): string {
  return `${clock(time)} ${state.utc ? "UTC" : "local"}`;
}

/** Spells out a character as its code point. */
export function escaped(character: string): string {
  return `\\u{${character.codePointAt(0)?.toString(16)}}`;
}

/**
 * Escapes the characters that are invisible or change the direction of the text. It keeps line breaks,
 * tabs, and the joiners that emoji and some scripts need. Values other than text are unchanged.
 */
export function visible(value: unknown): unknown {
  if (typeof value !== "string") return value;
  return value.replace(/(?![\t\n\r]|\p{Join_Control})[\p{Cc}\p{Cf}]/gu, escaped);
}

export function sum<T>(items: T[], of: (item: T) => number): number {
  return items.reduce((total, item) => total + of(item), 0);
}

export function descending<T>(items: T[], by: (item: T) => number): T[] {
  return items.toSorted((a, b) => by(b) - by(a));
}

export function reason(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
