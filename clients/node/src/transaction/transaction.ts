/** Sending and acknowledging atomically: "Transactions" in docs/protocol/behaviour.md. */

import { setMaxListeners } from 'node:events';

import type { StagedOffset } from '../consume/acks.js';
import { GroupConsumer } from '../consume/group.js';
import { keyOf } from '../consume/reading.js';
import { withDefaults } from '../defaults.js';
import { type Code, PulseError } from '../errors.js';
import { checkOptions } from '../known-options.js';
import type { Cluster } from '../net/cluster.js';
import type { TransactionOptions } from '../options.js';
import { Delivery, Outcome } from '../produce/delivery.js';
import {
  checkPartition,
  copy,
  keyedPartition,
  prepare,
  randomPartition,
  snapshot,
} from '../produce/message.js';
import { PendingBatch } from '../produce/sender.js';
import type { TransactionRef } from '../protocol/shared.js';
import { QueueMessage } from '../queue/message.js';
import { isScheduled } from '../records/attributes.js';
import type { Unsent } from '../records/builder.js';
import type { ConsumerRecord, Data, Header, Result, SendOptions } from '../records/record.js';
import { messageOf } from '../thrown.js';
import { optional, retry } from '../waiting.js';
import type { Name, Names } from './names.js';
import { type Destination, Writer } from './writer.js';

const batchBytesMax = 256 << 10;
const batchRecordsMax = 8192;
const bufferBytesMax = 4 << 20;
const otherClient =
  'the consumer belongs to another client; start the transaction with that client';

/** These mean that the broker has ended the transaction on its own. */
export const retired = new Set<Code>([
  'INVALID_PRODUCER_EPOCH',
  'OUT_OF_ORDER_SEQUENCE',
  'UNKNOWN_TRANSACTION',
  'TRANSACTION_ABORTED',
]);

/** An interceptor's callback, with its message once that is buffered. */
interface Observer {
  callback: (result: Result | PulseError) => void;
  delivery?: Delivery;
}

function newController(): AbortController {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal); // each parallel write listens
  return controller;
}

/**
 * Collects the messages and acknowledgments of one call of `Client.transact`. It is valid only
 * until that call's function returns. A failed `send` or `ack` aborts the transaction, even if you
 * catch the error or don't await the call.
 */
export class Transaction {
  private timeoutMs = 0;
  private done = false;
  private failure: { cause: unknown } | undefined; // the first one
  private requests = newController(); // cancels the requests under the current name
  private sends: Promise<unknown> = Promise.resolve(); // the last one; they are buffered in order
  private name: Name | undefined; // from the first write on
  private writer: Writer | undefined;
  private buffered = 0; // bytes
  private flushed = false; // some batches were written and are no longer in memory
  private readonly destinations = new Map<string, Destination>();
  private readonly sticky = new Map<string, number>(); // by topic, for messages without a key
  private readonly jobs: QueueMessage[] = [];
  private readonly offsets = new Set<StagedOffset>();
  private readonly consumers = new Set<GroupConsumer>(); // passed to ack, even if that failed
  private readonly observers: Observer[] = [];

  /** @internal */
  constructor(
    private readonly cluster: Cluster,
    private readonly names: Names,
  ) {}

  /**
   * Adds a message to the transaction. Messages keep the order of the calls, and you can reuse
   * their buffers as soon as the call returns. It waits only for topic metadata, and for the broker
   * if a batch is full. The message can have an ID only if the topic's dedup.window.ms is 0.
   */
  send(
    topic: string,
    value: Data,
    options: Omit<SendOptions, 'delay' | 'deliverAt' | 'signal'> = {},
  ): Promise<void> {
    return this.add(topic, value, options, []);
  }

  /** @internal Like `send`, and adds reserved headers. */
  add(topic: string, value: Data, options: SendOptions, reserved: Header[]): Promise<void> {
    return this.call(() => {
      this.throwIfFailed();
      checkOptions.send(options);
      if (isScheduled(options))
        throw new PulseError(
          'INVALID_REQUEST',
          `a message for topic "${topic}" has delay or deliverAt, which a transaction does not support; send a job whose handler schedules the message`,
        );
      const own = snapshot(options);
      const record = prepare(copy(value), own);
      record.headers.push(...reserved);
      const observers = this.cluster.settings.interceptors.flatMap((each): Observer[] => {
        const callback = each.onSend?.(topic, record.headers);
        return callback ? [{ callback }] : [];
      });
      this.observers.push(...observers);
      const added = this.sends.then(async () => {
        this.throwIfFailed();
        const delivery = await this.buffer(await this.route(topic, record.key, own), record);
        for (const observer of observers) observer.delivery = delivery;
      });
      this.sends = added.catch((e: unknown) => {
        this.fail(e);
      });
      return added;
    });
  }

  /**
   * Acknowledges a job if the transaction commits. Call it before anything that can fail, because
   * an abort retries only the jobs that were passed to `ack`.
   *
   * After an abort, the job is unsettled, and `handle` or a loop nacks it.
   */
  ack(job: QueueMessage): Promise<void>;
  /**
   * Commits the offset after a record if the transaction commits. `consumer` must be the one that
   * returned the record. Call it before anything that can fail.
   *
   * Process each partition in order, with one transaction at a time. After an abort, the consumer
   * returns to its first unfinished messages when you ask for the next one. The transaction aborts
   * with the cause UNFINISHED if an earlier message of the partition is not acked.
   *
   * After an abort, discard the records that you still have. To skip one instead, `seek` past it.
   */
  ack(record: ConsumerRecord, consumer: GroupConsumer): Promise<void>;
  ack(item: QueueMessage | ConsumerRecord, consumer?: GroupConsumer): Promise<void> {
    return this.call(() => {
      // Even a transaction that has failed takes the item, so that the abort redelivers it.
      if (item instanceof QueueMessage) {
        if (item.reserve(this)) this.jobs.push(item);
        if (item.settler.cluster !== this.cluster) throw new TypeError(otherClient);
        if (item.lost) throw new PulseError('LEASE_LOST', "the job's lease was lost");
      } else if (consumer instanceof GroupConsumer) {
        this.consumers.add(consumer);
        if (!consumer.belongsTo(this.cluster)) throw new TypeError(otherClient);
        this.offsets.add(consumer.claim(item, this));
      } else {
        throw new TypeError('ack takes a job, or a record and the group consumer that returned it');
      }
      this.throwIfFailed();
      return undefined;
    });
  }

  /** @internal Begins with a write of the caller's own. If that returns false, it is discarded. */
  async beginWith(write: (ref: TransactionRef) => Promise<boolean>): Promise<boolean> {
    this.name = await this.names.take(this.timeoutMs, this.requests.signal);
    this.flushed = true; // a second attempt under a new name would lack that write
    if (await write(this.name.ref)) return true;
    await this.dropName();
    return false;
  }

  /** @internal Makes the transaction abort. Returns false if its function has returned. */
  veto(cause: unknown): boolean {
    if (this.done) return false;
    this.fail(cause);
    return true;
  }

  /** Starts the work immediately. A failure is recorded, so the promise need not be awaited. */
  private call(work: () => Promise<void> | undefined): Promise<void> {
    if (this.done)
      throw new TypeError('the transaction has ended; use it only inside its function');
    const run = async (): Promise<void> => {
      try {
        await work();
      } catch (e) {
        this.fail(e);
        this.throwIfFailed();
      }
    };
    return optional(run());
  }

  private fail(cause: unknown): void {
    this.failure ??= { cause };
    this.requests.abort(this.failure.cause);
  }

  private throwIfFailed(): void {
    if (this.failure) throw this.failure.cause;
  }

  private async route(name: string, key: Uint8Array | null, o: SendOptions): Promise<Destination> {
    const { cluster } = this;
    let topic = cluster.topics.get(name);
    if (!topic?.partitions[o.partition ?? 0]) {
      const { requestTimeout } = cluster.settings;
      topic = await retry(() => cluster.topic(name, true), requestTimeout, this.requests.signal);
    }
    let partition = o.partition ?? keyedPartition(topic, key, o.id) ?? this.sticky.get(name);
    if (partition === undefined) this.sticky.set(name, (partition = randomPartition(topic)));
    checkPartition(topic, partition);
    const fresh = { topic: name, partition };
    const to = this.destinations.get(keyOf(fresh)) ?? fresh;
    this.destinations.set(keyOf(fresh), to);
    return to;
  }

  private async buffer(to: Destination, record: Unsent): Promise<Delivery> {
    const open = to.batch;
    if (open && open.count < Math.min(batchRecordsMax, this.cluster.limits.batchRecordsMax)) {
      const before = open.size;
      if (open.add(record, Math.min(batchBytesMax, before + bufferBytesMax - this.buffered))) {
        this.buffered += open.size - before;
        return new Delivery(open.outcome, open.count - 1);
      }
    }
    const batch = new PendingBatch(new Outcome(), 0, 0);
    batch.add(record, batchBytesMax);
    if (open || (this.buffered && this.buffered + batch.size > bufferBytesMax)) {
      await this.write(false);
      for (const each of this.destinations.values()) each.batch = undefined;
      this.buffered = 0;
      this.flushed = true;
    }
    to.batch = batch;
    this.buffered += batch.size;
    return new Delivery(batch.outcome, 0);
  }

  /** Writes the buffered batches in parallel. The last write includes the jobs and offsets. */
  private async write(last: boolean): Promise<Name> {
    const { signal } = this.requests;
    const name = (this.name ??= await this.names.take(this.timeoutMs, signal));
    const writer = (this.writer ??= new Writer(this.cluster, name.ref, signal));
    const writes = [...this.destinations.values()].flatMap((to) =>
      to.batch ? [writer.produce(to, to.batch)] : [],
    );
    const offsets = last ? [...this.offsets].map((staged) => writer.stage(staged)) : [];
    await Promise.all([...writes, ...offsets, writer.hold(last ? this.jobs : [])]);
    return name;
  }

  /** @internal Runs the function once, and ends the transaction. */
  async run<T>(work: (tx: Transaction) => T | Promise<T>, options: TransactionOptions): Promise<T> {
    const { signal } = options;
    const cancel = (): void => {
      this.fail(signal?.reason);
    };
    try {
      signal?.addEventListener('abort', cancel);
      signal?.throwIfAborted();
      checkOptions.transact(options);
      this.timeoutMs = withDefaults(options, { timeout: 0 }).timeout;
    } catch (e) {
      this.fail(e); // the function still runs, so that its acks keep records from being skipped
    }
    try {
      let result: T;
      try {
        result = await work(this);
      } catch (e) {
        const own = !this.failure || this.failure.cause !== e;
        this.done = true;
        this.fail(e);
        await this.sends;
        const aborted = await this.abort(e);
        throw own ? e : aborted;
      }
      this.done = true;
      await this.sends;
      await this.commit();
      return result;
    } finally {
      signal?.removeEventListener('abort', cancel);
    }
  }

  private async commit(mayRepeat = true): Promise<void> {
    let writing = true;
    try {
      this.throwIfFailed();
      if (!this.buffered && !this.jobs.length && !this.offsets.size) return;
      for (const staged of this.offsets) await staged.owner.seal(staged, this.requests.signal);
      const name = await this.write(true);
      writing = false;
      await name.commit(this.requests.signal);
      this.names.give(name);
    } catch (e) {
      const error = PulseError.from(e);
      if (!writing && error.code === 'OUTCOME_UNKNOWN') {
        this.names.give();
        this.report(error);
        throw error;
      }
      // If all messages are still in memory, write them again under a new name. That does not work
      // with jobs, because the abort ends their leases.
      const repeatable = mayRepeat && !this.failure && !this.flushed && !this.jobs.length;
      if (!repeatable || !retired.has(error.code)) throw await this.abort(e);
      await this.dropName();
      this.requests = newController();
      return this.commit(false);
    }
    this.report(undefined);
  }

  /** Aborts the transaction and returns the error that reports it. */
  private async abort(cause: unknown): Promise<PulseError> {
    await this.dropName();
    const reason = messageOf(cause);
    const error = new PulseError('TRANSACTION_ABORTED', `nothing was committed (${reason})`, cause);
    this.report(error);
    return error;
  }

  /** Discards what was written. The name is not reused, because writes may still be in flight. */
  private async dropName(): Promise<void> {
    const { name } = this;
    this.requests.abort();
    this.name = this.writer = undefined;
    if (!name) return;
    await name.abort();
    this.names.give();
  }

  /** Reports the outcome to the consumers and interceptors. No error means that it committed. */
  private report(error: PulseError | undefined): void {
    for (const job of this.jobs) job.transactionEnded(error);
    for (const staged of this.offsets) staged.owner.ended(staged, error);
    if (error?.code === 'TRANSACTION_ABORTED')
      for (const consumer of this.consumers) consumer.rewindOpen();
    for (const { outcome, first, count, result } of this.writer?.stored ?? [])
      outcome.set(first, count, result);
    for (const { callback, delivery } of this.observers) {
      const result: Promise<Result | PulseError> | undefined = error
        ? Promise.resolve(error)
        : delivery?.observe();
      result?.then(callback).catch(this.cluster.settings.onError);
    }
  }
}
