/** Sending messages. */

import { setImmediate } from 'node:timers/promises';

import { withDefaults } from '../defaults.js';
import { PulseError } from '../errors.js';
import { checkOptions, rejectGenerator } from '../known-options.js';
import { type Cluster, placeIn, type Topic } from '../net/cluster.js';
import type { Abortable, ProducerOptions } from '../options.js';
import type { QueueMessage } from '../queue/message.js';
import type { Unsent } from '../records/builder.js';
import { codecFor } from '../records/codec.js';
import { isScheduled, schedulePrefix } from '../records/attributes.js';
import type { Data, Result, SendOptions } from '../records/record.js';
import { FaultLog } from '../recovery.js';
import { reply, type Respond } from '../reply/responder.js';
import { Condition, ignore, limited, race, retry, turnMax } from '../waiting.js';
import { Delivery, Outcome } from './delivery.js';
import { runningCall, type Send } from './handler-sends.js';
import {
  checkPartition,
  copy,
  keyedPartition,
  prepare,
  randomPartition,
  snapshot,
} from './message.js';
import { SendSlots } from './send-slots.js';
import { PendingBatch, Sender, type Shared } from './sender.js';
import { Turns } from './turns.js';
import { Unreported } from './unreported.js';
import { countUnsent } from './unsent.js';

/** Scheduled records wait in the one partition of their schedule topic. */
const partitionOf = (o: SendOptions): number | undefined => (isScheduled(o) ? 0 : o.partition);

/** IDs are compared per partition, so an idle producer must learn of added partitions first. */
const needsRefresh = (topic: Topic | undefined, o: SendOptions, now: number): boolean =>
  Boolean(o.id && partitionOf(o) === undefined && topic?.freshUntil && topic.freshUntil < now);

/** The senders of a topic by partition, and the one that takes records without a key. */
interface Senders {
  all: Map<number, Sender>;
  sticky?: Sender | undefined;
}

/** Sends messages. Within a partition, they are stored once and in the order of the calls. */
export class Producer {
  private readonly shared: Shared;
  private readonly topics = new Map<string, Senders>();
  private admission: Promise<unknown> = Promise.resolve(); // of the last record that has to wait
  private queued = 0;
  private turnEnds = 0;
  private closed = false;
  private readonly ended = new AbortController();

  /** @internal */
  constructor(
    private readonly cluster: Cluster,
    options: ProducerOptions,
    unreported = new Unreported(cluster.unreported),
  ) {
    const filled = withDefaults(options, {
      compression: 'none',
      batchBytes: 256 << 10,
      batchRecords: 8192,
      bufferBytes: 64 << 20,
      whenFull: 'wait',
      deliveryTimeout: 30_000,
    });
    filled.batchRecords = Math.min(filled.batchRecords, cluster.limits.batchRecordsMax);
    const codec = codecFor(filled.compression);
    this.shared = {
      ...filled,
      cluster,
      codec,
      held: 0,
      failed: 0,
      unreported,
      changed: new Condition(),
      slots: new SendSlots(filled.linger, filled.deliveryTimeout),
      turns: new Turns(),
      faults: new FaultLog(),
      running: new Set(),
      onIdle: this.unregisterIfIdle.bind(this),
    };
    cluster.dialer.keepalives.produce.fitInto(filled.deliveryTimeout);
  }

  /** The client keeps only producers that have messages, so the others need no `close`. */
  private unregisterIfIdle(): void {
    if (!this.queued && !this.shared.held) this.cluster.users.delete(this);
  }

  /**
   * Sends a message and waits until it is stored. Use `submit` to send without waiting.
   *
   * In a handler, a failed send fails the call, unless the handler catches the error before it
   * returns. Limit the wait with `signal`, because `Promise.race` can hide a failure that arrives
   * while the handler is still running.
   */
  send(topic: string, value: Data, options: SendOptions = {}): Promise<Result> {
    const send = runningCall()?.beginSend(topic, this.shared.unreported);
    const accepted = this.accept(topic, value, options, send);
    const result = (): Promise<Result> =>
      accepted.then((delivery) => delivery.resultUntil(options.signal));
    send?.awaitAdmission(accepted);
    return send ? send.watch(result) : result();
  }

  /**
   * Buffers a message for sending. It waits only for topic metadata and buffer space.
   * You can reuse the message's buffers as soon as the call returns.
   */
  submit(topic: string, value: Data, options: SendOptions = {}): Promise<Delivery> {
    const send = runningCall()?.beginSend(topic, this.shared.unreported);
    const accepted = this.accept(topic, value, options, send);
    send?.awaitAdmission(accepted);
    return send && !send.accepted ? send.watch(() => accepted) : accepted;
  }

  /** @internal Fails a send whose value could not be serialized. */
  refuse(topic: string, error: Error): Promise<never> {
    const refused = Promise.reject(error);
    const send = runningCall()?.beginSend(topic, this.shared.unreported);
    send?.awaitAdmission(refused);
    return send?.watch(() => refused) ?? refused;
  }

  private async accept(
    topic: string,
    value: Data,
    options: SendOptions,
    send: Send | undefined,
  ): Promise<Delivery> {
    if (this.closed || this.cluster.producersClosed)
      throw new PulseError('CLOSED', 'the producer is closed');
    options.signal?.throwIfAborted();
    checkOptions.send(options);
    const name = isScheduled(options) ? schedulePrefix + topic : topic;
    const known = this.cluster.topics.get(name);
    const now = performance.now();
    const full = this.shared.held >= this.shared.bufferBytes;
    if (
      this.queued ||
      full ||
      needsRefresh(known, options, now) ||
      !known?.partitions[partitionOf(options) ?? 0]
    ) {
      return this.enqueue(name, value, options, now, send);
    }
    const delivery = this.take(known, value, options, now);
    send?.follow(delivery);
    return now > this.turnEnds ? this.afterTurn(delivery) : delivery;
  }

  /** Lets the event loop run. An `await` in `accept` would slow down the calls that don't wait. */
  private async afterTurn(delivery: Delivery): Promise<Delivery> {
    this.turnEnds = Infinity;
    await setImmediate();
    this.turnEnds = performance.now() + turnMax;
    return delivery;
  }

  /** Queues a message that has to wait for metadata, buffer space or an earlier message. */
  private enqueue(
    name: string,
    value: Data,
    options: SendOptions,
    since: number,
    send: Send | undefined,
  ): Promise<Delivery> {
    const [ownValue, ownOptions] = [copy(value), snapshot(options)];
    this.queued++;
    this.cluster.users.add(this);
    countUnsent(1);
    const taken = this.admission.then(() => this.admit(name, ownValue, ownOptions, since, send));
    this.admission = taken.catch(ignore);
    return race(taken, options.signal);
  }

  /**
   * Returns a handler for `QueueConsumer.handle` that replies to requests. A request is acked once
   * its reply is stored. It is rejected unless its reply topic is one of those given.
   */
  responder(
    respond: Respond,
    ...replyTopics: [string, ...string[]]
  ): (request: QueueMessage) => Promise<void> {
    rejectGenerator(respond);
    return (request) => reply(this, request, respond, replyTopics);
  }

  private async admit(
    name: string,
    value: Data,
    options: SendOptions,
    since: number,
    send: Send | undefined,
  ): Promise<Delivery> {
    const { shared } = this;
    try {
      let topic = this.cluster.topics.get(name);
      if (topic && needsRefresh(topic, options, since)) {
        topic.freshUntil = 0; // in an outage, only the first message waits
        const refreshed = this.cluster.topic(name);
        const wait = (signal: AbortSignal): Promise<Topic> => race(refreshed, signal);
        await limited(shared.deliveryTimeout, wait, this.ended.signal).catch(ignore);
        topic = this.cluster.topics.get(name);
      }
      if (!topic?.partitions[partitionOf(options) ?? 0]) topic = await this.lookUp(name, since);
      while (shared.held >= shared.bufferBytes) {
        if (shared.whenFull === 'refuse')
          throw new PulseError(
            'BUFFER_FULL',
            `the buffer is full: ${shared.held} bytes are unacknowledged`,
          );
        await shared.changed.wait(options.signal);
      }
      this.ended.signal.throwIfAborted();
      options.signal?.throwIfAborted();
      const delivery = this.take(topic, value, options, performance.now());
      send?.follow(delivery);
      return delivery;
    } finally {
      this.queued--;
      countUnsent(-1);
      this.unregisterIfIdle();
    }
  }

  private async lookUp(name: string, since: number): Promise<Topic> {
    const left = since + this.shared.deliveryTimeout - performance.now();
    try {
      return await retry(() => this.cluster.topic(name, true), left, this.ended.signal);
    } catch (e) {
      if (!(e instanceof PulseError && e.retriable)) throw e;
      throw new PulseError(
        'DELIVERY_TIMEOUT',
        `${e.message}: timed out looking up topic "${name}"`,
        e,
      );
    }
  }

  private take(topic: Topic, value: Data, options: SendOptions, now: number): Delivery {
    const record = prepare(value, options);
    const { key, headers } = record;
    const { partition } = options;
    if (partition !== undefined && isScheduled(options))
      headers.push(['mq-deliver-partition', String(partition)]);
    let senders = this.topics.get(topic.name);
    if (!senders) this.topics.set(topic.name, (senders = { all: new Map() }));
    const number = partitionOf(options) ?? keyedPartition(topic, key, options.id);
    const sender = this.choose(senders, topic, number);
    const { interceptors, onError } = this.cluster.settings;
    const callbacks = interceptors.map((each) => each.onSend?.(sender.destination, headers));
    const delivery = this.append(senders, sender, record, now);
    this.shared.slots.messages++;
    if (sender.open?.count === this.shared.batchRecords) sender.endLinger();
    countUnsent(1);
    for (const callback of callbacks)
      if (callback) delivery.observe().then(callback, callback).catch(onError);
    return delivery;
  }

  private choose(senders: Senders, topic: Topic, partition: number | undefined): Sender {
    if (partition === undefined) {
      if (senders.sticky?.open) return senders.sticky;
      return (senders.sticky = this.choose(senders, topic, randomPartition(topic)));
    }
    checkPartition(topic, partition);
    let sender = senders.all.get(partition);
    if (!sender)
      senders.all.set(partition, (sender = new Sender(this.shared, placeIn(topic, partition))));
    return sender;
  }

  private append(senders: Senders, sender: Sender, record: Unsent, now: number): Delivery {
    const { open, bytesMax } = sender;
    if (
      open &&
      open.count < this.shared.batchRecords &&
      now - open.opened < this.shared.slots.openMax
    ) {
      const before = open.size;
      if (open.add(record, bytesMax)) {
        this.shared.held += open.size - before;
        return new Delivery(open.outcome, open.count - 1);
      }
    }
    if (open) senders.sticky = undefined; // it is full: the next records go elsewhere
    const batch = new PendingBatch(new Outcome(), 0, now, open && Math.min(open.size, bytesMax));
    batch.add(record, bytesMax);
    if (!this.shared.held) this.cluster.users.add(this);
    this.shared.held += batch.size;
    sender.enqueue(batch);
    return new Delivery(batch.outcome, 0);
  }

  private senders(): Sender[] {
    return [...this.shared.running];
  }

  /**
   * Waits for all pending results. It throws a SendsFailedError if sends have failed and you haven't
   * received their errors. Otherwise it returns the number of failures since the last flush.
   */
  async flush(options: Abortable = {}): Promise<number> {
    checkOptions.flush(options);
    await this.awaitResults(options.signal);
    return this.reportFailures();
  }

  private async awaitResults(signal?: AbortSignal): Promise<void> {
    await race(this.admission, signal);
    for (const sender of this.senders()) sender.endLinger();
    const began = performance.now();
    for (const s of this.senders()) {
      await this.shared.changed.until(() => (s.batches[0]?.opened ?? Infinity) > began, signal);
    }
  }

  private async reportFailures(): Promise<number> {
    const { failed } = this.shared;
    this.shared.failed = 0;
    await runningCall()?.sends?.report(this.shared.unreported);
    await this.shared.unreported.report();
    return failed;
  }

  /** Stops accepting messages and flushes. Messages left at the timeout fail with CLOSED. */
  async close(timeout = 30_000): Promise<number> {
    await this.stop(timeout);
    return this.reportFailures();
  }

  /** @internal Closes the producer without reporting its failed sends. */
  async stop(timeout: number): Promise<void> {
    this.closed = true;
    try {
      await limited(timeout, (signal) => this.awaitResults(signal));
    } catch {
      const error = new PulseError(
        'CLOSED',
        'the producer was closed before the message was acknowledged',
      );
      this.ended.abort(error);
      for (const sender of this.senders()) sender.failAll(error);
      await this.awaitResults();
    } finally {
      this.cluster.users.delete(this);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}
