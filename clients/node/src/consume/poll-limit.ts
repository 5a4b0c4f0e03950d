/** "The size of a poll" in docs/protocol/behaviour.md. */

/** The size of the first poll, when the processing time is unknown. */
const firstRecordsMax = 100;
const growthMax = 4;
/** The longest processing time that polls grow to. It leaves room in a shutdown of 25 seconds. */
const pollMsMax = 10_000;
/** Only a poll that is this much larger than the last one shows how the time depends on the size. */
const comparableGrowth = 1.25;

/**
 * Sizes a group's polls. A batch that outlasts the poll interval cannot be committed, and one that
 * outlasts a rebalance or a shutdown is processed twice.
 */
export class PollLimit {
  private fitsInterval = firstRecordsMax; // for a poll with an explicit limit
  private fitsRebalance = firstRecordsMax;
  private scales = false; // the time of a poll grows with its size
  private previous = { count: 0, ms: 0 };
  private count = 0;
  private returnedAt = 0;

  constructor(
    private readonly interval: number,
    private readonly rebalanceTimeout: number,
  ) {}

  /** Returns the most records for the next poll. */
  most(hasExplicitLimit: boolean): number {
    return hasExplicitLimit ? this.fitsInterval : this.fitsRebalance;
  }

  returned(count: number): void {
    this.count = count;
    this.returnedAt = performance.now();
  }

  /** Measures the last poll, because the next one starts now. */
  next(): void {
    if (this.count) this.measured(this.count, performance.now() - this.returnedAt);
    this.count = 0;
  }

  /** Notes how long the application took to process a number of records. */
  measured(count: number, took: number): void {
    const { previous } = this;
    const ms = Math.max(took, 1e-6);
    const fits = Math.floor((count * Math.min(this.rebalanceTimeout / 2, pollMsMax)) / ms);
    const grew = previous.count > 0 && count >= comparableGrowth * previous.count;
    if (grew) this.scales = ms / previous.ms - 1 > (count / previous.count - 1) / 4;
    const target = Math.min(this.scales ? fits : Math.max(fits, 2 * count), growthMax * count);
    const tooLarge = grew && this.scales && fits < count;
    const most = tooLarge ? Math.max(previous.count, fits) : Math.max(this.fitsRebalance, target);
    const limit = Math.max(1, Math.floor((count * this.interval) / 4 / ms));
    this.fitsInterval = Math.min(Math.max(this.fitsInterval, growthMax * count), limit);
    this.fitsRebalance = Math.min(most, limit);
    this.previous = { count, ms };
  }
}
