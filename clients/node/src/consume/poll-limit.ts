/** "The size of a poll" in docs/protocol/behaviour.md. */

/** A group's poll with an explicit limit combines this many records, until more are known to fit. */
const combinedMin = 500;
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
  /** No poll returns more records than this. */
  most = Infinity;
  /** Whether the last read was a poll, and the small start has cut every poll short. */
  startingSmall = false;
  private hadFullPoll = false;
  private fitsInterval: number;
  private fitsRebalance: number;
  private scales = false; // the time of a poll grows with its size
  private previous = { count: 0, ms: 0 };
  private count = 0;
  private returnedAt = 0;

  /** Without a group, both times are infinite. */
  constructor(
    private readonly interval: number,
    private readonly rebalanceTimeout: number,
  ) {
    this.fitsInterval = interval < Infinity ? combinedMin : Infinity;
    this.fitsRebalance = interval < Infinity ? 1 : Infinity;
  }

  /** Returns the number of records at which a poll adds no further batch. */
  combined(hasExplicitLimit: boolean): number {
    return Math.min(this.fitsInterval, hasExplicitLimit ? Infinity : this.fitsRebalance);
  }

  /** `moreWaiting` means that the poll had no limit and left fetched records. */
  returned(count: number, moreWaiting: boolean): void {
    this.count = count;
    this.returnedAt = performance.now();
    const growing = this.fitsRebalance >= growthMax * this.previous.count;
    const cutShort = moreWaiting && growing && count >= this.fitsRebalance && count < combinedMin;
    this.hadFullPoll ||= !cutShort;
    this.startingSmall = !this.hadFullPoll;
  }

  /** Warns a program that exits before its polls grow, because it may never catch up. */
  closed(group: string): void {
    if (!this.startingSmall) return;
    process.emitWarning(
      `the consumer has closed with messages waiting, because polls without a limit start with one stored batch; if it polls only once or twice per run, set a limit, as in poll({ most: 500 }) (group "${group}")`,
      { code: 'PULSEMQ_SMALL_POLL' },
    );
  }

  /** Measures the last poll, because the next one starts now. */
  next(): void {
    if (this.count) this.measured(this.count, performance.now() - this.returnedAt);
    this.count = 0;
  }

  /** Notes how long the application took to process a number of records. */
  measured(count: number, ms: number): void {
    const intervals = ms / this.interval;
    if (intervals > 1) this.most = Math.max(1, Math.floor(count / intervals / 4));
    else if (intervals < 0.25) this.most = Math.max(this.most, 2 * count);
    this.fitsInterval = Math.max(combinedMin, count / intervals / 4);
    this.fitIntoRebalance(count, ms);
    this.previous = { count, ms };
  }

  private fitIntoRebalance(count: number, ms: number): void {
    const { previous } = this;
    if (this.rebalanceTimeout === Infinity) return; // only a group repeats an unfinished poll
    const budget = Math.min(this.rebalanceTimeout / 2, this.interval / 2, pollMsMax);
    const fits = Math.floor((count * budget) / ms);
    if (previous.count && count >= comparableGrowth * previous.count) {
      this.scales = ms / previous.ms - 1 > (count / previous.count - 1) / 4;
      if (this.scales && fits < count) {
        this.fitsRebalance = Math.max(previous.count, fits);
        return;
      }
    }
    const target = !this.scales && 2 * ms < this.interval ? Math.max(fits, 2 * count) : fits;
    this.fitsRebalance = Math.max(this.fitsRebalance, Math.min(target, growthMax * count));
  }
}
