// Reads the durations and times that users type.
import { state } from "./state";

const units: Record<string, number> = { ms: 0.001, s: 1, m: 60, h: 3600, d: 86_400 };

/** Returns the seconds of a duration such as 90s or 1h30m, or undefined for any other text. */
export function parseDuration(text: string): number | undefined {
  if (!/^(\d+ ?(ms|s|m|h|d) ?)+$/.test(text)) return undefined;
  return [...text.matchAll(/(\d+) ?([a-z]+)/g)].reduce(
    (total, [, amount, unit = ""]) => total + Number(amount) * (units[unit] ?? 0),
    0,
  );
}

/** The date and time in RFC 3339, as a clock in UTC or in the browser's time zone shows them. */
export function wallTime(at: Date, utc = state.utc): string {
  return new Date(at.getTime() - (utc ? 0 : at.getTimezoneOffset() * 60_000)).toISOString();
}

const printed = /^(?:(\d{4}-\d\d-\d\d) )?(\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(?: (UTC|local))?$/;

/**
 * Converts a time as the console prints it to RFC 3339. Unless it names a time zone, it is in the one
 * that the console shows. Any other text is only trimmed.
 */
export function withZone(text: string): string {
  const [, date, time, zone] = text.trim().match(printed) ?? [];
  if (!time) return text.trim();
  const utc = zone ? zone === "UTC" : state.utc;
  const given = `${date ?? wallTime(new Date(), utc).slice(0, 10)}T${time}`;
  const at = new Date(utc ? `${given}Z` : given);
  // Date turns February 30 into a day in March, and moves a time that daylight saving skips.
  const exists = !Number.isNaN(at.getTime()) && wallTime(at, utc).startsWith(given.slice(0, 16));
  return exists ? at.toISOString() : text.trim();
}
