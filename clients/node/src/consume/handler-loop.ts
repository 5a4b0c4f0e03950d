/** Calls a group's handler: "Group handlers" in docs/protocol/behaviour.md. */

import { setImmediate } from 'node:timers/promises';

import { PartitionError, PulseError } from '../errors.js';
import { rejectGenerated } from '../known-options.js';
import { topicGone } from '../net/cluster.js';
import { CallScope, HandlerCall, outsideCall, type Sends } from '../produce/handler-sends.js';
import type { ConsumerRecord } from '../records/record.js';
import { nameOf } from '../recovery.js';
import { warn } from '../thrown.js';
import { Condition, turnMax } from '../waiting.js';
import { warnOfHungCalls } from './group-warnings.js';
import type { Handler } from './handlers.js';
import type { Partition, ReturnedCall } from './partition.js';
import { keyOf } from './reading.js';

/** How long a loop starts calls for one partition before the others get their turns. */
const runMsMax = 1000;
/** A run pauses while this many calls wait for their sends. They fill one batch of a producer. */
const sendingMax = 8192;

/** The consumer that a loop reads from. */
export interface Source {
  /** Waits until a partition has records. Returns false if the consumer or the loop ends. */
  wait(signal: AbortSignal): Promise<boolean>;
  /** Returns that partition, unless it was sought, paused or given up since. */
  current(): Partition | undefined;
  /** Takes up to `most` of its records. It adds no stored batch once it has `enough`. */
  take(p: Partition, most: number, enough: number): ConsumerRecord[];
  /** Returns whether an error has ended the member. */
  endedBy(error: PulseError): boolean;
  /** Returns the time after which other members may own the partitions. */
  sessionEnds(): number;
  owns(p: Partition): boolean;
  /** Finishes a partition's records in [base, next). */
  finish(p: Partition, base: bigint, next: bigint): void;
  /** Wakes a close, rebalance or commit that waits for a call's sends. */
  sendsEnded(): void;
  /** Makes a partition's open records from an offset on arrive again. */
  rewind(p: Partition, offset: bigint): void;
  /** Lets a partition take turns again. The member may have lost and regained it meanwhile. */
  release(p: Partition): void;
}

/** Consecutive calls with records that were taken from one partition together. */
interface Run {
  p: Partition;
  moves: number; // the partition's when the records were taken
  calledAt: number;
  cancel: AbortController;
  warned?: boolean; // that it is its partition's second hung run
}

/** One loop. A partition has one run, apart from a hung one. A run has one call at a time. */
export class HandlerLoop {
  private readonly runs = new Map<string, Run>(); // by keyOf the partition
  private readonly hung = new Map<string, Run>(); // these keep a slot, but not their partition
  private sendingCalls = 0; // they have returned, and wait for their sends
  private readonly sending = new Set<Partition>(); // the partitions of those calls
  private readonly runEnded = new Condition();
  private readonly failed = new AbortController();
  private readonly stop: AbortSignal;
  private failure: { error: unknown } | undefined;
  private abandoned = false;
  private turnEnds = 0;
  private runRecords = 1; // aims at half of runMsMax, because leftover records are fetched again

  constructor(
    private readonly source: Source,
    private readonly handler: Handler,
    private readonly concurrency: number,
    signal: AbortSignal | undefined,
  ) {
    this.stop = signal ? AbortSignal.any([this.failed.signal, signal]) : this.failed.signal;
  }

  /** The partitions that have a running call. */
  get running(): Partition[] {
    return this.all().map((run) => run.p);
  }

  /** Whether a call that has returned is waiting for its sends. */
  get hasSends(): boolean {
    return this.sendingCalls > 0;
  }

  /** Whether a call is running, or is waiting for its sends. */
  get hasCalls(): boolean {
    return this.slotsTaken > 0 || this.sending.size > 0;
  }

  /** The partitions of those calls. */
  get unfinished(): Partition[] {
    return [...new Set([...this.running, ...this.sending])];
  }

  private all(): Run[] {
    return [...this.runs.values(), ...this.hung.values()];
  }

  private get slotsTaken(): number {
    return this.runs.size + this.hung.size;
  }

  /**
   * Frees the partitions of canceled calls that have been running for longer than `ms`. A
   * partition's second such call keeps it, so that one message can't take all slots.
   */
  detachHung(ms: number, group: string): void {
    for (const [key, run] of this.runs) {
      if (!run.cancel.signal.aborted || performance.now() - run.calledAt <= ms) continue;
      if (!this.hung.has(key)) {
        this.hung.set(key, run);
        this.runs.delete(key);
        this.source.release(run.p);
      } else if (!run.warned) {
        run.warned = true;
        warnOfHungCalls(group, run.p);
      }
    }
  }

  /**
   * Returns a partition whose call has been running for longer than `ms`. A canceled call doesn't
   * count while the loop can start others.
   */
  overdue(ms: number): Partition | undefined {
    const [now, all] = [performance.now(), this.all()];
    const uncanceled = all.filter((run) => !run.cancel.signal.aborted);
    const hasSlot = !this.stop.aborted && all.length - uncanceled.length < this.concurrency;
    return (hasSlot ? uncanceled : all).find((run) => now - run.calledAt > ms)?.p;
  }

  /** Aborts a partition's running call, which then finishes nothing. */
  cancel(p: Partition): void {
    this.runs.get(keyOf(p.place))?.cancel.abort();
  }

  /** Cancels the running calls of a closed consumer, and ends the loop without them. */
  abandon(): void {
    this.abandoned = true;
    for (const p of this.running) this.cancel(p);
    this.runEnded.notify();
  }

  async run(): Promise<void> {
    while (await this.wait()) {
      const p = this.source.current();
      if (!p) continue;
      p.busy = true;
      const key = keyOf(p.place);
      if (this.runs.has(key)) continue; // it was lost and regained during a call
      const run = { p, moves: p.moves, calledAt: performance.now(), cancel: new AbortController() };
      this.runs.set(key, run);
      void outsideCall(() => this.work(run));
    }
    await this.runEnded.until(() => !this.hasCalls || this.abandoned);
    if (this.failure) throw this.failure.error;
  }

  /** Waits until a call can start. Returns false if no more calls are wanted. */
  private async wait(): Promise<boolean> {
    await this.runEnded.until(() => this.slotsTaken < this.concurrency || this.abandoned);
    for (;;) {
      try {
        return await this.source.wait(this.stop);
      } catch (e) {
        if (!this.continuesAfter(e)) this.fail(e);
        else if (!(e instanceof PartitionError && e.stopped)) warn(e); // a stop is already logged
      }
    }
  }

  private continuesAfter(e: unknown): e is PulseError {
    if (!(e instanceof PulseError) || this.source.endedBy(e)) return false;
    return e.temporary || (e instanceof PartitionError && (!e.stopped || topicGone(e)));
  }

  private fail(error: unknown): void {
    this.failure ??= { error };
    this.failed.abort();
  }

  private failBySend(error: unknown, p: Partition, offset: bigint): void {
    const note = `a send of the handler failed, so its message will be redelivered (${nameOf(p.place)}, offset ${offset})`;
    this.fail(error instanceof Error && !this.failure ? Object.assign(error, { note }) : error);
  }

  private async work(run: Run): Promise<void> {
    const { p, cancel } = run;
    const began = run.calledAt;
    const size = this.handler.size();
    const most = Math.ceil(this.runRecords / size) * size;
    const records = this.source.take(p, most, this.handler.enough());
    const context = { signal: cancel.signal };
    const scope = new CallScope();
    let finished = 0;
    let call: HandlerCall | undefined;
    try {
      while (finished < records.length && this.mayCall(run)) {
        const start = finished;
        const end = Math.min(start + this.handler.size(), records.length);
        const base = records[start]?.offset ?? 0n;
        const next = (records[end - 1]?.offset ?? 0n) + 1n;
        call = new HandlerCall();
        rejectGenerated(
          await scope.run(call, () => this.handler.call(records, start, end, context)),
        );
        const sends = call.end();
        call = undefined;
        finished = end;
        if (sends) {
          this.awaitSends(run, base, next, sends);
          if (!sends.buffered) await sends.untilBuffered();
          while (this.sendingCalls >= sendingMax) await this.runEnded.wait();
        } else {
          this.finish(run, base, next);
        }
        const turn = this.endCall(run);
        if (turn) await turn;
        if (run.calledAt - began >= runMsMax) break;
      }
    } catch (e) {
      void call?.end()?.leaveToProducers();
      if (!cancel.signal.aborted) this.fail(e);
    }
    if (finished) this.sizeRuns(finished, run.calledAt - began);
    const key = keyOf(p.place);
    if (this.hung.get(key) === run) this.hung.delete(key);
    else {
      const left = records[finished];
      if (left && p.moves === run.moves) this.source.rewind(p, left.offset);
      this.runs.delete(key);
    }
    if (!this.runs.has(key)) this.source.release(p);
    this.runEnded.notify();
  }

  private finish({ p, moves, cancel }: Run, base: bigint, next: bigint): void {
    if (!cancel.signal.aborted && !this.abandoned && p.moves === moves)
      this.source.finish(p, base, next);
  }

  /** Keeps the records of a call that has returned open until its sends are stored. */
  private awaitSends(run: Run, base: bigint, next: bigint, sends: Sends): void {
    const { p } = run;
    if (!p.sending.first) this.sending.add(p);
    const kept = p.moves === run.moves ? next : base; // a seek during the call closes its records
    const link = p.sending.push({ base, end: next, next: kept, records: undefined });
    this.sendingCalls++;
    sends.whenEnded((failure) => {
      if (failure) {
        p.failedCalls.push(link.item);
        if (this.abandoned || !this.source.owns(p)) void sends.leaveToProducers();
        else this.failBySend(failure.error, p, base);
      } else {
        this.confirm(run, link.item);
      }
      p.sending.remove(link);
      if (!p.sending.first) this.sending.delete(p);
      this.sendingCalls--;
      this.source.sendsEnded();
      this.runEnded.notify();
    });
  }

  private confirm({ p, cancel }: Run, { base, next }: ReturnedCall): void {
    if (base < next && !cancel.signal.aborted && !this.abandoned) this.source.finish(p, base, next);
  }

  private sizeRuns(count: number, ms: number): void {
    const fits = Math.floor((count * runMsMax) / 2 / ms);
    this.runRecords = Math.max(1, Math.min(fits, Math.max(this.runRecords, 4 * count)));
  }

  /**
   * Lets heartbeats and signals through, in case the handler never waits. The loop must yield only
   * here. On a busy event loop, a second yield would use up the time that this one grants.
   */
  private endCall(run: Run): Promise<void> | undefined {
    run.calledAt = performance.now();
    if (run.calledAt < this.turnEnds) return undefined;
    return setImmediate().then(() => {
      this.turnEnds = performance.now() + turnMax;
    });
  }

  private mayCall({ p, moves, calledAt }: Run): boolean {
    if (this.stop.aborted || p.held || p.paused || p.moves !== moves) return false;
    return !p.acks.awaitsRewind && calledAt < this.source.sessionEnds();
  }
}
