/** Lets a stream read ahead of a group's manual commits, without skipping records. */

import { setImmediate } from 'node:timers/promises';

import { Downstream } from '../downstream.js';
import { type Loop, readAheadCode, readAheadError, routeReads } from '../read-ahead.js';
import type { ConsumerRecord } from '../records/record.js';
import { ignore, limited, race } from '../waiting.js';
import { keyOf } from './reading.js';

const earlyCommit = 'commit() includes unprocessed messages; call commitRecord() instead';

/** One loop over a group with manual commits. It does nothing unless a stream reads the loop. */
export class ManualLoop {
  readonly records: Loop<ConsumerRecord>;
  private readonly stop = new AbortController();
  private downstream: Downstream | undefined;
  /** Each partition's first record since the pipe was last empty. */
  private readonly unfinished = new Map<string, ConsumerRecord>();
  private ahead = false; // the pipe got the last record before it had finished the others
  /** Whether the pipe gets one record at a time. */
  waits = false;
  private draining: Promise<unknown> | undefined;
  private watching = false;
  private warned = false;

  /** `redeliver` moves a partition back to a record that a failed pipe may have discarded. */
  constructor(
    open: (signal: AbortSignal) => Loop<ConsumerRecord>,
    private readonly redeliver: (record: ConsumerRecord) => void,
  ) {
    const loop = open(this.stop.signal);
    const advance = loop.next.bind(loop);
    this.records = routeReads(loop, advance, async () => {
      await this.draining;
      if (this.waits) await this.downstream?.outcome();
      if (this.endIfFailed()) return loop.return();
      const step = await advance();
      if (step.done) return step;
      if (this.endIfFailed()) return loop.return();
      this.follow(step.value);
      return step;
    });
  }

  private follow(record: ConsumerRecord): void {
    const first = !this.downstream;
    const downstream = (this.downstream ??= new Downstream());
    downstream.follow(record);
    this.ahead = downstream.length > 0;
    if (!this.ahead) this.unfinished.clear();
    if (!first && downstream.hidden) {
      this.unfinished.clear();
      return;
    }
    if (!this.unfinished.has(keyOf(record))) this.unfinished.set(keyOf(record), record);
    if (!this.watching) void this.watch(downstream);
  }

  /** Notices a failure while the loop is waiting for a record, so that its pipeline can end. */
  private async watch(downstream: Downstream): Promise<void> {
    this.watching = true;
    await setImmediate();
    await downstream.outcome(Infinity);
    this.watching = false;
    if (!this.endIfFailed() && downstream.hidden) this.unfinished.clear();
  }

  /** Gives the pipe time to finish its records, so that it can commit them before a handover. */
  async drain(ms: number): Promise<void> {
    const outcome = this.downstream?.outcome(Infinity);
    if (!outcome) return;
    this.draining = limited(ms, (signal) => race(outcome, signal)).catch(ignore);
    await this.draining;
  }

  /** Returns whether the pipe has failed. If so, its unfinished records are delivered again. */
  endIfFailed(): boolean {
    if (!this.downstream?.failed) return false;
    this.stop.abort();
    for (const record of this.unfinished.values()) this.redeliver(record);
    this.unfinished.clear();
    this.ahead = false;
    return true;
  }

  /**
   * Returns whether every returned record can be committed. An application that commits this way
   * relies on getting one record at a time, so its pipe waits from now on.
   */
  allowsCommit(): boolean {
    const { downstream } = this;
    if (!downstream) return true;
    this.endIfFailed();
    if (downstream.hidden) {
      if (downstream.unseen) throw readAheadError(earlyCommit);
      this.warn(`if this stream reads ahead, ${earlyCommit}`);
      return true;
    }
    this.waits = true;
    if (!this.ahead || downstream.length <= 1) return true;
    this.warn(
      'commit() has no effect until the stream has processed its buffered messages; call commitRecord() instead',
    );
    return false;
  }

  private warn(text: string): void {
    if (!this.warned) process.emitWarning(text, { code: readAheadCode });
    this.warned = true;
  }
}
