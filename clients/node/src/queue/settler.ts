/** Telling the leader of one partition what became of leased records. */

import { setImmediate } from 'node:timers/promises';

import { PulseError } from '../errors.js';
import type { Cluster, Place } from '../net/cluster.js';
import type { SettledRange } from '../protocol/settle.js';
import { calls } from '../protocol/tables.js';
import { type Condition, retry } from '../waiting.js';

export const rangesMax = 1024;
const alike = ['attempt', 'outcome', 'delayMs', 'reason'] as const;

/** After these the outcomes go again, to whoever leads then, as after an ended connection. */
const again = new Set(['OVERLOADED', 'NOT_LEADER', 'PARTITION_UNAVAILABLE', 'SHUTTING_DOWN']);

/** One invalid outcome fails the whole request, so the outcomes are then sent one at a time. */
const invalid = new Set(['INVALID_REQUEST', 'INVALID_TIMEOUT']);

export type Done = (error: PulseError | undefined) => void;

interface Range extends SettledRange {
  done: Done[];
}

/** Has one SETTLE unanswered at a time, with all the outcomes that have gathered. */
export class Settler {
  busy = false;
  /** What has to be answered first. */
  after: Promise<unknown> | undefined;
  private waiting: Range[] = [];

  constructor(
    readonly cluster: Cluster,
    readonly who: Place & { group: string; memberId: string },
    private readonly idle: Condition,
  ) {}

  add(offset: bigint, what: Pick<SettledRange, (typeof alike)[number]>, done: Done): void {
    const { attempt, outcome, delayMs, reason } = what; // spreading it is much slower
    const [baseOffset, nextOffset] = [offset, offset + 1n];
    this.waiting.push({ baseOffset, nextOffset, attempt, outcome, delayMs, reason, done: [done] });
    if (!this.busy) void this.run();
  }

  private async run(): Promise<void> {
    this.busy = true;
    await setImmediate();
    while (this.waiting.length) {
      await this.after;
      await this.settle(this.take());
    }
    this.busy = false;
    this.idle.notify();
  }

  private async settle(ranges: Range[]): Promise<void> {
    let errors;
    try {
      const { requestTimeout } = this.cluster.settings;
      const retries = (e: PulseError): boolean => this.cluster.retries(e);
      errors = await retry(() => this.send(ranges), requestTimeout, undefined, retries);
    } catch (thrown) {
      const e = PulseError.from(thrown);
      if (ranges.length > 1 && invalid.has(e.code)) {
        for (const range of ranges) await this.settle([range]);
        return;
      }
      errors = ranges.map(() => e);
    }
    for (const [i, range] of ranges.entries()) for (const done of range.done) done(errors[i]);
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

  private async send(ranges: Range[]): Promise<(PulseError | undefined)[]> {
    try {
      const answer = await this.cluster.withLeader('consume', this.who, (live) =>
        live.ask(calls.settle, { ...this.who, ranges }),
      );
      return answer.ranges.map(({ error }) => (error.code ? PulseError.refused(error) : undefined));
    } catch (e) {
      if (e instanceof PulseError && e.details && e.retriable && !again.has(e.code))
        return ranges.map(() => e);
      throw e;
    }
  }
}
