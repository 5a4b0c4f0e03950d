/** Deciding when an idle partition may send a batch before its linger ends. */

/**
 * Batches linger once this many partitions are sending. With fewer, a stalled partition would delay
 * the others. With no limit, keyed messages would be sent almost one at a time.
 */
const slots = 4;

/** A batch accepts records for this many ms, because they share the first one's deadline. */
export const openMax = 100;

/** The broker pays for each batch, so the default linger grows with the sending partitions. */
const defaultLinger = { perPartition: 0.125, min: 1, max: 25 };

export interface SlotRequest {
  readonly opened: number;
  wake: (() => void) | undefined; // until the request is granted
}

/**
 * Counts a producer's sending partitions, and gives each free slot to the oldest batch. A batch
 * whose linger has ended gets a slot even if none is free.
 */
export class SendSlots {
  private taken = 0;
  private readonly waiting: SlotRequest[] = []; // oldest first
  private timer: NodeJS.Timeout | undefined;
  private timerDue = 0;

  constructor(private readonly chosenLinger: number | undefined) {}

  get linger(): number {
    const { perPartition, min, max } = defaultLinger;
    return this.chosenLinger ?? Math.min(Math.max(perPartition * this.taken, min), max);
  }

  private due(opened: number): number {
    return opened + Math.min(this.linger, openMax);
  }

  /** Takes a slot if a batch that was opened at this time doesn't have to wait. */
  tryTake(opened: number): boolean {
    if ((this.taken >= slots || this.waiting.length) && this.due(opened) > performance.now())
      return false;
    this.taken++;
    return true;
  }

  /** Queues a request, which is granted by its due time. */
  enqueue(request: SlotRequest): void {
    let low = 0;
    for (let high = this.waiting.length; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.waiting[middle]?.opened ?? 0) <= request.opened) low = middle + 1;
      else high = middle;
    }
    this.waiting.splice(low, 0, request);
    this.dispatch();
  }

  /** Grants a request now, if it is still waiting. */
  grant(request: SlotRequest | undefined): void {
    if (!request?.wake) return;
    this.taken++;
    request.wake();
    request.wake = undefined;
  }

  /** Takes a slot even if none is free. */
  take(): void {
    this.taken++;
  }

  release(): void {
    if (--this.taken >= slots || !this.waiting.length) return;
    // The caller first gets to queue its next batch, which may be the oldest.
    queueMicrotask(() => {
      this.dispatch();
    });
  }

  private dispatch(): void {
    const now = performance.now();
    let oldest;
    while ((oldest = this.waiting[0]) && (this.taken < slots || this.due(oldest.opened) <= now))
      this.grant(this.waiting.shift());
    if (!oldest || (this.timer && this.timerDue <= this.due(oldest.opened))) return;
    clearTimeout(this.timer);
    this.timerDue = this.due(oldest.opened);
    this.timer = setTimeout(() => {
      this.timer = undefined;
      this.dispatch();
    }, this.timerDue - now);
  }
}
