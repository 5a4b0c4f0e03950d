/** Recognizes misspelled option names. */

/** Shorter names are one letter away from too many real words, such as "mode" from "model". */
const lengthMin = 5;

const normalize = (name: string): string => name.toLowerCase().replaceAll(/[-_]/g, '');

/**
 * Returns whether a name differs from an option only in case, in separators or by one slip: two
 * swapped letters, or one letter after the first that is wrong, missing or extra.
 */
export function isMisspelling(name: string, option: string): boolean {
  const [a, b] = [normalize(name), normalize(option)];
  if (a === b) return true;
  let at = 0;
  while (a[at] === b[at]) at++;
  const restMatches = (skipA: number, skipB: number): boolean =>
    a.slice(at + skipA) === b.slice(at + skipB);
  if (a[at] === b[at + 1] && a[at + 1] === b[at] && restMatches(2, 2)) return true;
  const oneLetter = restMatches(1, 1) || restMatches(1, 0) || restMatches(0, 1);
  return oneLetter && at > 0 && b.length >= lengthMin;
}
