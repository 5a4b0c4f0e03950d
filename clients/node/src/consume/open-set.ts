/** The messages of a partition that were delivered and are not finished. */

import type { Position } from './partition.js';

/** Messages with the offsets [base, next) and one leader epoch. */
export interface OpenRange {
  base: bigint;
  next: bigint;
  before: number; // the leader epoch of the message before base; -1 is unknown
  readonly epoch: number;
  readonly since: number; // when they were delivered; 0 except in manual mode
}

const from = (range: OpenRange, offset: bigint): OpenRange =>
  offset > range.base ? { ...range, base: offset, before: range.epoch } : { ...range };

/** A set of offsets. Its ranges are sorted, are not empty, and don't overlap. */
export class OpenSet {
  private readonly ranges: OpenRange[] = [];

  get first(): Readonly<OpenRange> | undefined {
    return this.ranges[0];
  }

  hasBelow(offset: bigint): boolean {
    const first = this.ranges[0];
    return first !== undefined && first.base < offset;
  }

  /** Returns the index of the first range that ends after an offset. */
  private search(offset: bigint): number {
    let low = 0;
    for (let high = this.ranges.length; low < high;) {
      const middle = (low + high) >> 1;
      if (offset < (this.ranges[middle]?.next ?? 0n)) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  /** Returns the range that consists of only one message, if the set has that message. */
  find(offset: bigint): OpenRange | undefined {
    const range = this.ranges[this.search(offset)];
    if (!range || offset < range.base) return undefined;
    return { ...from(range, offset), next: offset + 1n };
  }

  /** Returns the position of the first message at or after an offset. */
  positionFrom(offset: bigint): Position | undefined {
    const range = this.ranges[this.search(offset)];
    if (!range) return undefined;
    const { base, before } = from(range, offset);
    return { offset: base, epoch: before };
  }

  /** Returns copies of the ranges in [base, next). */
  within(base: bigint, next: bigint): OpenRange[] {
    if (base >= next) return [];
    const copies: OpenRange[] = [];
    for (let i = this.search(base), range; (range = this.ranges[i]) && range.base < next; i++) {
      const copy = from(range, base);
      if (copy.next > next) copy.next = next;
      copies.push(copy);
    }
    return copies;
  }

  /** Inserts messages that the set doesn't have. The set takes ownership of the range. */
  add(range: OpenRange): void {
    const { ranges } = this;
    if (!ranges.length) {
      ranges.push(range);
      return;
    }
    const index = this.search(range.base);
    const last = index ? ranges[index - 1] : undefined;
    if (last?.next === range.base && last.epoch === range.epoch && last.since === range.since)
      last.next = range.next;
    else if (index === ranges.length) ranges.push(range);
    else ranges.splice(index, 0, range);
  }

  /** Like `add`, but a set with `most` ranges extends its last one, across any gap. */
  addBounded(range: OpenRange, most: number): void {
    const last = this.ranges.at(-1);
    if (last && this.ranges.length >= most && last.next <= range.base) last.next = range.next;
    else this.add(range);
  }

  /** Like `remove`, but keeps the messages of other leader epochs, unless the epoch is unknown. */
  removeOfEpoch(base: bigint, next: bigint, epoch: number | undefined): boolean {
    if (!this.first) return false;
    let removed = false;
    for (const range of this.within(base, next))
      if (range.epoch === (epoch ?? range.epoch)) removed = this.remove(range.base, range.next);
    return removed;
  }

  /** Deletes the messages in [base, next), and returns whether there were any. */
  remove(base: bigint, next: bigint): boolean {
    const { ranges } = this;
    const first = ranges[0];
    if (base === first?.base) {
      // Acks usually come in order.
      if (next === first.next) {
        if (ranges.length === 1)
          ranges.pop(); // unlike shift, this keeps the array's memory
        else ranges.shift();
        return true;
      }
      if (next < first.next && next > base) {
        first.base = next;
        first.before = first.epoch;
        return true;
      }
    }
    const start = this.search(base);
    const head = ranges[start];
    if (!head || head.base >= next || base >= next) return false;
    let end = this.search(next);
    const tail = ranges[end];
    const kept = head.base < base ? [{ ...head, next: base }] : [];
    if (tail && tail.base < next) {
      kept.push(from(tail, next));
      end++;
    }
    ranges.splice(start, end - start, ...kept);
    return true;
  }

  /** Deletes the messages at and after an offset. */
  removeFrom(offset: bigint): void {
    this.remove(offset, this.ranges.at(-1)?.next ?? offset);
  }

  /** Empties the set, and returns its ranges. */
  clear(): OpenRange[] {
    return this.ranges.splice(0);
  }
}
