/** Adapts an application's function for single records or for batches to a group's handler loop. */

import { rejectGenerated } from '../known-options.js';
import type { Cluster } from '../net/cluster.js';
import type { ConsumerRecord } from '../records/record.js';
import type { PollLimit } from './poll-limit.js';
import { pollRecordsMax } from './reading.js';

/** The second argument of a group's handler. */
export interface HandlerContext {
  /**
   * Aborts when the call's result can no longer count, because its partition has moved or a close
   * has stopped waiting for it.
   */
  readonly signal: AbortSignal;
}

export interface Handler {
  /** Returns the most records for the next call. */
  size(): number;
  /** Returns the number of records at which no more stored batches are combined. */
  enough(): number;
  /** Passes the records at the indexes [start, end) to the application. */
  call(records: ConsumerRecord[], start: number, end: number, context: HandlerContext): unknown;
}

/** @internal */
export function recordHandler(
  cluster: Cluster,
  group: string,
  handle: (record: ConsumerRecord, context: HandlerContext) => unknown,
): Handler {
  return {
    size: () => 1,
    enough: () => 1,
    call(records, start, _end, context) {
      const record = records[start];
      if (!record) return undefined;
      cluster.received(record, group);
      if (!cluster.settings.interceptors.length) return handle(record, context);
      return cluster.process(record, group, async () => {
        rejectGenerated(await handle(record, context));
      });
    },
  };
}

/** @internal */
export function batchHandler(
  cluster: Cluster,
  group: string,
  handle: (records: ConsumerRecord[], context: HandlerContext) => unknown,
  limit: PollLimit,
  batchSize: number | undefined,
): Handler {
  const size = (): number =>
    Math.min(batchSize ?? pollRecordsMax, limit.most(batchSize !== undefined));
  return {
    size,
    enough: size,
    async call(taken, start, end, context) {
      const records = taken.slice(start, end);
      for (const record of records) cluster.received(record, group);
      const count = records.length;
      const began = performance.now();
      try {
        return await handle(records, context);
      } finally {
        limit.measured(count, performance.now() - began);
      }
    },
  };
}
