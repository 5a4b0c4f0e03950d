/** How many jobs a worker prefetches: "Prefetch" in docs/protocol/behaviour.md. */

/** How long a prefetched job may wait here while another worker may be idle. */
const waitMs = 100;

/** A worker near its broker finishes this many jobs first, so that a crash affects few others. */
const warmUpJobs = 32;

/** The prefetch is at most this multiple of the recent jobs before the latest one. */
const growth = 8;

/** The longest that a turn waits for a broker that delivers slowly. */
const turnDelayMaxMs = 1000;

const jobsMax = 8192;
const bytesMax = 32 << 20;

/** Measures round trips and job times. All times are monotonic milliseconds. */
export class Pace {
  progressAt = -Infinity; // when a job was last started or declined
  private readonly fastest = new Map<number, number>(); // each broker's shortest round trip
  private roundTrip = 0; // the longest of those
  private total = 0;
  private finishedAt = -Infinity;
  private recent = 0; // the jobs that were finished in busy
  private busy = 0;
  private busyUntil = -Infinity; // earlier time has already been counted
  private jobBytes = 1; // a moving average
  private readonly turns: number[] = []; // the brokers whose jobs were declined
  private turn: number | undefined;
  private turnEnds = -Infinity;
  private readonly delays = new Map<number, number>(); // how long the last decline took

  constructor(private readonly concurrency: number) {}

  /** Records a LEASE request. A late response shows that jobs are queuing for the link. */
  responded(node: number, sent: number, now: number): void {
    const fastest = this.fastest.get(node) ?? Infinity;
    if (now - sent < fastest) {
      this.fastest.set(node, now - sent);
      this.roundTrip = Math.max(...this.fastest.values());
    } else if (this.total > 0 && now - sent > fastest + waitMs) {
      this.addBusy(sent + fastest, now, 1);
    }
  }

  finished(bytes: number, arrived: number, now: number): void {
    // Both counts fade with time, and are gone after two horizons without a job.
    const keep = Math.max(0, 1 - (now - this.finishedAt) / (2 * this.horizon));
    this.recent = this.recent * keep + 1;
    this.busy *= keep;
    this.total++;
    this.finishedAt = now;
    this.jobBytes += (bytes + 1 - this.jobBytes) / 8;
    this.addBusy(arrived, now, this.concurrency);
  }

  /** Records the oldest job that has not started. A stall ends the prefetch. */
  waiting(arrived: number, now: number): void {
    if (now - Math.max(arrived, this.finishedAt) >= this.horizon) this.recent = 0;
  }

  /** Returns whether to release the excess jobs, given when the oldest waiting job arrived. */
  hoarding(excess: number, arrived: number, now: number): boolean {
    return excess > this.prefetch() && now - arrived >= this.horizon;
  }

  /** Returns whether to decline the surplus, given when the oldest waiting job arrived. */
  shouldDecline(arrived: number, now: number): boolean {
    return now - Math.min(arrived, this.progressAt) >= this.horizon;
  }

  declined(node: number, now: number): void {
    this.progressAt = now;
    if (!this.turns.includes(node)) this.turns.push(node);
  }

  /** Returns whether a broker may have the free room. Those with declined jobs go first. */
  mayGrant(node: number, now: number): boolean {
    const next = now >= this.turnEnds ? this.turns.shift() : undefined;
    if (next !== undefined) {
      this.turn = next;
      this.turnEnds = now + Math.max(this.roundTrip, this.delays.get(next) ?? 0) + waitMs / 4;
    }
    return now >= this.turnEnds || node === this.turn;
  }

  /** Records how long a broker took to confirm a decline. A delivery takes about as long. */
  confirmed(node: number, took: number): void {
    this.delays.set(node, Math.min(took, turnDelayMaxMs));
  }

  prefetch(): number {
    if (this.total <= warmUpJobs && (this.total - 1) * this.roundTrip < waitMs) return 0;
    const perHorizon = (this.recent * this.horizon) / Math.max(this.busy, 1e-6);
    const jobs = Math.min(perHorizon, growth * (this.recent - 1));
    if (jobs < Math.min(this.concurrency, jobsMax)) return 0;
    return Math.floor(Math.min(jobs, jobsMax, bytesMax / this.jobBytes));
  }

  private get horizon(): number {
    return this.roundTrip + waitMs;
  }

  /** Counts one share of the time since a moment, but no moment twice. */
  private addBusy(since: number, now: number, shares: number): void {
    const start = Math.max(since, this.busyUntil);
    this.busyUntil = Math.max(start, Math.min(start + (now - since) / shares, now));
    this.busy += this.busyUntil - start;
    if (this.busy > this.horizon) {
      this.recent *= this.horizon / this.busy;
      this.busy = this.horizon;
    }
  }
}
