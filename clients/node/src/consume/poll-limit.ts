/** A group's poll combines this many records, until the application has shown that more fit. */
const combinedMin = 500;

/**
 * Limits the size of polls once a batch has outlasted the poll interval. Such a batch cannot be
 * committed, so it would repeat forever at the same size.
 */
export class PollLimit {
  private limit = Infinity;
  private count = 0;
  private returnedAt = 0;
  /** A poll that has this many records adds no further batch. */
  combined: number;

  constructor(private readonly interval: number) {
    this.combined = interval < Infinity ? combinedMin : Infinity;
  }

  /** Returns the limit for a poll that starts now. */
  next(): number {
    const intervals = (performance.now() - this.returnedAt) / this.interval;
    if (this.count && intervals > 1)
      this.limit = Math.max(1, Math.floor(this.count / intervals / 4));
    else if (intervals < 0.25) this.limit = Math.max(this.limit, 2 * this.count);
    if (this.count) this.combined = Math.max(combinedMin, this.count / intervals / 4);
    this.count = 0;
    return this.limit;
  }

  returned(count: number): void {
    this.count = count;
    this.returnedAt = performance.now();
  }
}
