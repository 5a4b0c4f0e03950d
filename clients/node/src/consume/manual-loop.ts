/** Lets a stream read ahead of a group's manual commits, without skipping records. */

import { setImmediate } from 'node:timers/promises';

import { Downstream } from '../downstream.js';
import { type Loop, type Read, readAheadCode, readAheadError, routeReads } from '../read-ahead.js';
import type { ConsumerRecord } from '../records/record.js';
import { ignore, limited, race } from '../waiting.js';
import { keyOf } from './reading.js';

const earlyCommit = 'commit() includes unprocessed messages; call commitRecord() instead';

/** The part of a pipe's records that its sink has been handed, while others are still waiting. */
export interface Handed {
  /** The last record that the sink has been handed. */
  last: ConsumerRecord | undefined;
  /** The first offset that the sink has not been handed, by `keyOf` its partition. */
  limits: Map<string, bigint>;
}

/** One loop over a group with manual commits. It does nothing unless a stream reads the loop. */
export class ManualLoop {
  readonly records: Loop<ConsumerRecord>;
  private readonly stop = new AbortController();
  private downstream: Downstream | undefined;
  /** Each partition's first record since the pipe was last empty. */
  private readonly unfinished = new Map<string, ConsumerRecord>();
  private readonly recent: ConsumerRecord[] = []; // at least those that are in the pipe, in order
  private ahead = false; // the pipe got the last record before it had finished the others
  /** Whether the pipe gets one record at a time. */
  waits = false;
  private draining: Promise<unknown> | undefined;
  private reading = false;
  private watching = false;
  private warned = false;

  /** `redeliver` moves a partition back to a record that a failed pipe may have discarded. */
  constructor(
    open: (signal: AbortSignal) => Loop<ConsumerRecord>,
    private readonly redeliver: (record: ConsumerRecord) => void,
    private readonly hasCurrentRecord: () => boolean,
  ) {
    const loop = open(this.stop.signal);
    const advance = loop.next.bind(loop);
    const read: Read<ConsumerRecord> = async () => {
      await this.draining;
      if (this.waits) await this.downstream?.outcome();
      if (this.endIfFailed()) return loop.return();
      this.reading = true;
      const step = await advance();
      if (step.done) return step;
      if (this.endIfFailed()) return loop.return();
      this.follow(step.value);
      return step;
    };
    const finished = (): void => {
      this.reading = false;
    };
    const received = (step: IteratorResult<ConsumerRecord, void>): void => {
      finished();
      if (!step.done) this.recent.push(step.value);
    };
    this.records = routeReads(loop, advance, () => {
      const step = read();
      step.then(received, finished); // runs just before the stream receives the record
      return step;
    });
  }

  /** Whether a record has left the consumer, and has not reached the stream yet. */
  private get inTransit(): boolean {
    return this.reading && this.hasCurrentRecord();
  }

  private follow(record: ConsumerRecord): void {
    const first = !this.downstream;
    const downstream = (this.downstream ??= new Downstream());
    downstream.follow(record);
    const { length } = downstream;
    while (this.recent.length > length) this.recent.shift();
    this.ahead = length > 0;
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
    if (this.endIfFailed()) return;
    if (downstream.hidden || (!downstream.length && !this.inTransit)) this.unfinished.clear();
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
   * Returns which of the returned records a commit can cover. An application that commits this way
   * relies on getting one record at a time, so its pipe waits from now on.
   */
  committable(): 'all' | 'none' | Handed {
    const { downstream } = this;
    if (!downstream) return 'all';
    this.endIfFailed();
    if (downstream.hidden) {
      if (downstream.unseen) throw readAheadError(earlyCommit);
      this.warn(`if this stream reads ahead, ${earlyCommit}`);
      return 'all';
    }
    this.waits = true;
    const { unwritten } = downstream;
    if (unwritten !== undefined)
      return unwritten || this.inTransit ? this.handed(unwritten) : 'all';
    if (downstream.hasListener) this.warn(`if this stream reads ahead, ${earlyCommit}`);
    const { length } = downstream;
    const readAhead = this.inTransit ? length > 0 : this.ahead && length > 1;
    if (!readAhead) return 'all';
    this.warn(
      'commit() has no effect until the stream has processed its buffered messages; call commitRecord() instead',
    );
    return 'none';
  }

  private handed(unwritten: number): Handed {
    const count = Math.max(this.recent.length - unwritten, 0);
    const waiting = this.recent.slice(count).reverse(); // a partition's first record is set last
    const limits = new Map(waiting.map((record) => [keyOf(record), record.offset]));
    return { last: this.recent[count - 1], limits };
  }

  private warn(text: string): void {
    if (!this.warned) process.emitWarning(text, { code: readAheadCode });
    this.warned = true;
  }
}
