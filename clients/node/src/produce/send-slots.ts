/** Deciding when an idle partition may send a batch before its linger ends. */

/**
 * Batches linger once this many partitions are sending. With fewer, a stalled partition would delay
 * the others. With no limit, keyed messages would be sent almost one at a time.
 */
const slots = 4;

export interface SlotRequest {
  readonly due: number;
  wake: (() => void) | undefined; // until the request is granted
}

/**
 * Counts a producer's sending partitions, and gives each free slot to the oldest batch. A batch
 * whose linger has ended gets a slot even if none is free.
 */
export class SendSlots {
  private taken = 0;
  private readonly waiting: SlotRequest[] = []; // sorted by due time
  private timer: NodeJS.Timeout | undefined;
  private timerDue = 0;

  /** Takes a slot if a batch that is due at this time doesn't have to wait. */
  tryTake(due: number): boolean {
    if ((this.taken >= slots || this.waiting.length) && due > performance.now()) return false;
    this.taken++;
    return true;
  }

  /** Queues a request, which is granted by its due time. */
  enqueue(request: SlotRequest): void {
    let low = 0;
    for (let high = this.waiting.length; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.waiting[middle]?.due ?? 0) <= request.due) low = middle + 1;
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
    while ((oldest = this.waiting[0]) && (this.taken < slots || oldest.due <= now))
      this.grant(this.waiting.shift());
    if (!oldest || (this.timer && this.timerDue <= oldest.due)) return;
    clearTimeout(this.timer);
    this.timerDue = oldest.due;
    this.timer = setTimeout(() => {
      this.timer = undefined;
      this.dispatch();
    }, oldest.due - now);
  }
}
