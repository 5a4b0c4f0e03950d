/** Telling the leader of one partition what became of leased records. */

import { setImmediate } from 'node:timers/promises';

import { PulseError } from '../errors.js';
import type { Cluster, Place } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import { type SettledRange, Settlement, type SettleResponse } from '../protocol/settle.js';
import type { Failure } from '../protocol/shared.js';
import { calls } from '../protocol/tables.js';
import { type Condition, retry } from '../waiting.js';

export const rangesMax = 1024;
const alike = ['attempt', 'outcome', 'delayMs', 'reason'] as const;

/** After these the outcomes go again, to whoever leads then, as after an ended connection. */
const again = new Set(['OVERLOADED', 'NOT_LEADER', 'PARTITION_UNAVAILABLE', 'SHUTTING_DOWN']);

/** One invalid outcome fails the whole request, so the outcomes are then sent one at a time. */
const invalid = new Set(['INVALID_REQUEST', 'INVALID_TIMEOUT']);

/** After any other error, the broker may have stored the outcomes. */
const notApplied = new Set(['OVERLOADED', ...invalid]);

/** Whether an outcome is the result of work, which is repeated if the outcome is lost. */
const isResult = ({ outcome }: Outcome): boolean =>
  outcome !== Settlement.extend && outcome !== Settlement.release && outcome !== Settlement.decline;

export type Done = (error: PulseError | undefined) => void;

type Outcome = Pick<SettledRange, (typeof alike)[number]>;

interface Range extends SettledRange {
  done: Done[];
  maybeStored?: boolean; // by an earlier request, which failed
}

/**
 * Keeps one SETTLE in flight, with all the outcomes that have accumulated.
 *
 * A request with only acks that nobody awaits is deferrable. The broker may hold it, so any other outcome is
 * sent in a second request instead of waiting for it.
 */
export class Settler {
  /** Whether new credit waits for the outcomes. They are then not deferrable. */
  resuming = false;
  /** The number of acks, nacks and rejects that have neither succeeded nor failed. */
  unconfirmed = 0;
  /** The removal of a stopped partition, which the broker has to confirm first. */
  private after: Promise<unknown> | undefined;
  private waiting: Range[] = [];
  private running = false;
  private deferring = false; // a deferrable request is in flight
  private urgent = false; // the waiting outcomes must not be deferred

  constructor(
    readonly cluster: Cluster,
    readonly who: Place & { group: string; memberId: string },
    private readonly idle: Condition,
  ) {}

  get busy(): boolean {
    return this.running || this.deferring;
  }

  private get due(): boolean {
    return this.waiting.length > 0 && (this.urgent || !this.deferring);
  }

  add(offset: bigint, what: Outcome, done: Done, deferrable = false): void {
    const { attempt, outcome, delayMs, reason } = what; // spreading it is much slower
    const [baseOffset, nextOffset] = [offset, offset + 1n];
    this.waiting.push({ baseOffset, nextOffset, attempt, outcome, delayMs, reason, done: [done] });
    if (isResult(what)) this.unconfirmed++;
    if (!deferrable || this.after) this.urgent = true;
    if (!this.running && this.due) void this.run();
  }

  /** Keeps the broker from deferring the waiting outcomes, because the application awaits one. */
  hurry(): void {
    this.urgent = this.waiting.length > 0;
    if (!this.running && this.due) void this.run();
  }

  /** Sends the remaining outcomes right after the partition's removal, and defers no more. */
  stop(removal: Promise<unknown>): void {
    this.after = removal;
    this.hurry();
  }

  private async run(): Promise<void> {
    this.running = true;
    await setImmediate();
    while (this.due) {
      await this.after;
      const ranges = this.take();
      if (this.urgent || this.after) {
        this.urgent = this.waiting.length > 0;
        await this.settle(ranges);
      } else {
        void this.defer(ranges);
      }
    }
    this.running = false;
    this.idle.notify();
  }

  private async defer(ranges: Range[]): Promise<void> {
    this.deferring = true;
    await this.settle(ranges, true);
    this.deferring = false;
    if (!this.running && this.due) void this.run();
    else this.idle.notify();
  }

  private async settle(ranges: Range[], deferrable = false): Promise<void> {
    let errors;
    try {
      const { requestTimeout } = this.cluster.settings;
      const retries = (e: PulseError): boolean => this.cluster.retries(e);
      errors = await retry(() => this.send(ranges, deferrable), requestTimeout, undefined, retries);
    } catch (thrown) {
      const e = PulseError.from(thrown);
      if (ranges.length > 1 && invalid.has(e.code)) {
        for (const range of ranges) await this.settle([range]);
        return;
      }
      errors = ranges.map(() => e);
    }
    for (const [i, range] of ranges.entries()) {
      if (isResult(range)) this.unconfirmed -= range.done.length;
      for (const done of range.done) done(errors[i]);
    }
  }

  /** Joins neighbours with one outcome. A record's second one waits for the next request. */
  private take(): Range[] {
    const ranges: Range[] = [];
    for (const next of this.waiting.splice(0).sort((a, b) => Number(a.baseOffset - b.baseOffset))) {
      const last = ranges.at(-1);
      if (last && (next.baseOffset < last.nextOffset || ranges.length === rangesMax)) {
        this.waiting.push(next);
      } else if (last?.nextOffset === next.baseOffset && alike.every((k) => last[k] === next[k])) {
        last.nextOffset = next.nextOffset;
        last.done.push(...next.done);
      } else {
        ranges.push(next);
      }
    }
    return ranges;
  }

  private async send(ranges: Range[], deferrable: boolean): Promise<(PulseError | undefined)[]> {
    try {
      const answer = await this.cluster.withLeader('consume', this.who, (live) =>
        this.ask(live, ranges, deferrable),
      );
      return answer.ranges.map(({ error }, i) =>
        error.code ? errorOf(ranges[i], error) : undefined,
      );
    } catch (e) {
      if (e instanceof PulseError && e.details && e.retriable && !again.has(e.code))
        return ranges.map(() => e);
      throw e;
    }
  }

  private async ask(
    live: Connection,
    ranges: Range[],
    unawaited: boolean,
  ): Promise<SettleResponse> {
    const deferrable = unawaited && !this.resuming && !ranges[0]?.maybeStored;
    try {
      return await live.ask(calls.settle, { ...this.who, ranges, deferrable });
    } catch (e) {
      if (!notApplied.has(PulseError.from(e).code))
        for (const range of ranges) range.maybeStored = true;
      throw e;
    }
  }
}

/** The broker also returns LEASE_LOST for an outcome that it has already stored. */
function errorOf(sent: Range | undefined, failure: Failure): PulseError {
  const refused = PulseError.refused(failure);
  if (!sent?.maybeStored || refused.code !== 'LEASE_LOST' || sent.outcome === Settlement.extend)
    return refused;
  const text =
    `the outcome for offsets [${String(sent.baseOffset)}, ${String(sent.nextOffset)}) may have been stored: ` +
    'it was resent after a connection loss or a leader change, ' +
    'and the job was already settled or delivered again';
  const error = PulseError.refused({ ...failure, text });
  error.maybeSettled = true;
  return error;
}
