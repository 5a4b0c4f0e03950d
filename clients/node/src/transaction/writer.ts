/** A transaction's writes: "Writing" in docs/protocol/behaviour.md. */

import type { StagedOffset } from '../consume/acks.js';
import { PulseError } from '../errors.js';
import { type Cluster, type Place, placeIn } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import type { Outcome } from '../produce/delivery.js';
import { durabilities, type PendingBatch } from '../produce/sender.js';
import { Acks } from '../protocol/produce.js';
import { type SettledRange, Settlement } from '../protocol/settle.js';
import type { TransactionRef } from '../protocol/shared.js';
import { calls } from '../protocol/tables.js';
import type { QueueMessage } from '../queue/message.js';
import { rangesMax, type Settler } from '../queue/settler.js';
import { codecFor } from '../records/codec.js';
import type { Result, TopicPartition } from '../records/record.js';
import { retry } from '../waiting.js';

/** A partition that a transaction sends to, with its buffered messages. */
export interface Destination extends TopicPartition {
  batch?: PendingBatch | undefined;
}

/** Sends the writes of one transaction under one name. */
export class Writer {
  /** Where the batches were stored. */
  readonly stored: { outcome: Outcome; first: number; count: number; result: Result }[] = [];
  private readonly sequences = new Map<Destination, number>();

  constructor(
    private readonly cluster: Cluster,
    private readonly transaction: TransactionRef,
    private readonly signal: AbortSignal,
  ) {}

  /** Writes a batch. If it is too large for the topic, its halves are written in turn. */
  async produce(to: Destination, batch: PendingBatch): Promise<void> {
    const { cluster, transaction } = this;
    const { topic, partition } = to;
    const sequence = this.sequences.get(to) ?? 0;
    const attempt = async (): Promise<Result> => {
      const place = placeIn(await cluster.topic(topic), partition);
      const { baseOffset, durability } = await cluster.withLeader('produce', place, (live) =>
        live.ask(calls.produce, {
          ...place,
          leaderEpoch: -1,
          acks: Acks.durable,
          timeoutMs: 0,
          transaction,
          batch: batch.build(codecFor('none'), transaction, sequence),
        }),
      );
      const stored = { offset: baseOffset, durability: durabilities[durability] ?? 'none' };
      return { topic, partition, ...stored, duplicate: false, scheduled: false };
    };
    try {
      const result = await this.retry(attempt).catch((e: unknown) => {
        if (PulseError.from(e).code !== 'UNKNOWN_TOPIC') throw e;
        return this.retry(attempt); // the topic may have been recreated with a new ID
      });
      this.sequences.set(to, (sequence + batch.count) % 2 ** 31);
      this.stored.push({ outcome: batch.outcome, first: batch.first, count: batch.count, result });
    } catch (e) {
      if (PulseError.from(e).code !== 'BATCH_TOO_LARGE' || batch.count === 1) throw e;
      for (const half of batch.split({ topic, partition, topicId: '' }, batch.size))
        await this.produce(to, half);
    }
  }

  /** Asks the partitions to hold the jobs until the transaction ends. */
  async hold(jobs: QueueMessage[]): Promise<void> {
    const bySettler = new Map<Settler, SettledRange[]>();
    for (const job of jobs.toSorted((a, b) => Number(a.record.offset - b.record.offset))) {
      job.hold();
      const { attempt, record, settler } = job;
      const ranges = bySettler.get(settler) ?? [];
      bySettler.set(settler, ranges);
      const last = ranges.at(-1);
      if (last?.nextOffset === record.offset && last.attempt === attempt) {
        last.nextOffset++;
      } else {
        const offsets = { baseOffset: record.offset, nextOffset: record.offset + 1n };
        ranges.push({ ...offsets, attempt, outcome: Settlement.ack, delayMs: 0, reason: '' });
      }
    }
    const requests = [];
    for (const [{ who }, all] of bySettler) {
      while (all.length) {
        const request = { ...who, ranges: all.splice(0, rangesMax), transaction: this.transaction };
        requests.push(
          this.atLeader(who, async (live) => {
            const { ranges } = await live.ask(calls.settle, request);
            for (const i of request.ranges.keys()) PulseError.check(ranges[i]);
          }),
        );
      }
    }
    await Promise.all(requests);
  }

  /** Writes an offset, which takes effect when the transaction commits. */
  async stage({ owner, partition: p, position }: StagedOffset): Promise<void> {
    const { offset, epoch: lastEpoch } = position;
    const items = [{ ...p.place, ownerEpoch: p.ownerEpoch, offset, lastEpoch, metadata: '' }];
    const request = { group: owner.group, seek: false, items, transaction: this.transaction };
    try {
      await this.atLeader(p.place, async (live) => {
        PulseError.check((await live.ask(calls.commitOffset, request)).items[0]);
      });
    } catch (e) {
      if (PulseError.from(e).code === 'STALE_EPOCH') owner.lose(p);
      throw e;
    }
  }

  private atLeader(place: Place, work: (live: Connection) => Promise<void>): Promise<void> {
    return this.retry(() => this.cluster.withLeader('produce', place, work));
  }

  private async retry<T>(attempt: () => Promise<T>): Promise<T> {
    this.signal.throwIfAborted();
    return retry(attempt, this.cluster.settings.requestTimeout, this.signal);
  }
}
