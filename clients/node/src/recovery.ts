/** Reports faults and their end: "Resuming after a fault" in docs/protocol/behaviour.md. */

import { type Code, PartitionError, type PulseError } from './errors.js';
import type { Cluster, Place } from './net/cluster.js';
import { Backoff } from './waiting.js';

/** A subscription that gets no error for this many milliseconds works, even without records. */
const quietSuccess = 1000;

export const nameOf = ({ topic, partition }: Place): string =>
  `topic "${topic}" partition ${partition}`;

/** Combines the warnings of related tasks, because one fault can stop thousands of partitions. */
export class FaultLog {
  private readonly waiting = new Map<Code, Set<Recovery>>(); // by cause

  /** Notes that a task is waiting, and returns whether the cause is new. */
  add(task: Recovery, code: Code): boolean {
    const tasks = this.waiting.get(code);
    this.waiting.set(code, (tasks ?? new Set<Recovery>()).add(task));
    return !tasks;
  }

  /** Returns whether the task was the last one that a cause affected. */
  remove(task: Recovery): boolean {
    const causes = this.waiting.size;
    for (const [code, tasks] of this.waiting)
      if (tasks.delete(task) && !tasks.size) this.waiting.delete(code);
    return this.waiting.size < causes;
  }
}

/** Tracks the failures of one task, such as reading a partition, since it last worked. */
export class Recovery {
  private failing = false;
  private reported: Code | undefined;
  private timer: NodeJS.Timeout | undefined;
  private readonly backoff = new Backoff(2000, 10_000);

  constructor(
    private readonly log: FaultLog,
    private readonly name: string,
  ) {}

  /** Logs that the task has stopped, and returns whether the application has yet to be told. */
  stopped(e: PulseError): boolean {
    const text = e instanceof PartitionError ? e.message : `${this.name} stopped: ${e.message}`;
    if (e.permanent) this.forget(); // the same code was reported while it was temporary
    if (this.note(e)) process.emitWarning(text, { code: 'PULSEMQ_STOPPED' });
    const isNew = this.reported !== e.code;
    this.reported = e.code;
    return isNew;
  }

  /** Logs that the task keeps failing, and returns whether the cause is new. */
  retrying(e: PulseError): boolean {
    if (!this.note(e)) return false;
    process.emitWarning(`retrying ${this.name}: ${e.message}`, { code: 'PULSEMQ_RETRYING' });
    return true;
  }

  /** Handles an error that no poll returns. Brief failures are normal, and are not logged. */
  retryingRequest(cluster: Cluster, e: PulseError, backoff: Backoff): void {
    clearTimeout(this.timer);
    if (e.code === 'UNAUTHENTICATED') {
      if (this.retrying(e)) cluster.settings.onError(e);
    } else if (backoff.atLongest) {
      this.retrying(e);
    }
  }

  /** Like `retryingRequest`, but some errors of a read have a warning of their own. */
  retryingRead(cluster: Cluster, place: Place, e: PulseError, backoff: Backoff): void {
    if (cluster.warnOfRetry(place, e)) this.note(e);
    else this.retryingRequest(cluster, e, backoff);
  }

  private note(e: PulseError): boolean {
    clearTimeout(this.timer);
    this.failing = true;
    return this.log.add(this, e.code);
  }

  /** Waits for the resume backoff, or until the signal aborts. */
  wait(e: PulseError, signal: AbortSignal): Promise<void> {
    return this.backoff.wait(e, signal);
  }

  /** Notes that the broker has accepted a subscription. Its first push may still be an error. */
  subscribed(): void {
    if (!this.failing) return;
    clearTimeout(this.timer);
    this.timer = setTimeout(this.worked.bind(this), quietSuccess).unref();
  }

  worked(): void {
    if (!this.failing) return;
    if (this.log.remove(this))
      process.emitWarning(`${this.name} works again`, { code: 'PULSEMQ_RESUMED' });
    this.forget();
  }

  /** Forgets the failures without logging anything. */
  forget(): void {
    clearTimeout(this.timer);
    this.log.remove(this);
    this.failing = false;
    this.reported = undefined;
    this.backoff.reset();
  }
}
