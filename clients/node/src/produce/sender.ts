/** Sending the batches of one partition: "Producing" in docs/protocol/behaviour.md. */

import { type Code, PulseError } from '../errors.js';
import type { Cluster, Place, Topic } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import type { ProducerOptions } from '../options.js';
import type { InitProducerResponse } from '../protocol/init-producer.js';
import { Acks } from '../protocol/produce.js';
import { calls } from '../protocol/tables.js';
import { schedulePrefix } from '../records/attributes.js';
import { Batch } from '../records/batch.js';
import { Builder } from '../records/builder.js';
import { type Codec, codecFor } from '../records/codec.js';
import type { Result } from '../records/record.js';
import { type FaultLog, nameOf, Recovery } from '../recovery.js';
import { Backoff, Condition, nextTurn } from '../waiting.js';
import type { Outcome } from './delivery.js';
import type { SendSlots, SlotRequest } from './send-slots.js';
import type { Turns } from './turns.js';
import type { Unreported } from './unreported.js';
import { countUnsent } from './unsent.js';

const inFlightMax = 5;
const damagedRetries = 3;
export const durabilities = ['none', 'batch', 'sync'] as const;
const anonymous = { producerId: -1n, producerEpoch: -1 };

/** Failures that leave open whether the batch is stored. */
const unsure = new Set<Code>([
  'DISCONNECTED',
  'TIMED_OUT',
  'SHUTTING_DOWN',
  'PARTITION_UNAVAILABLE',
  'STORAGE_ERROR',
]);

/** INIT_PRODUCER is retried after every error but these. */
const forbidden = new Set<Code>(['NOT_ALLOWED', 'UNAUTHENTICATED', 'PLAINTEXT_TOKEN', 'CLOSED']);

/** What the senders of a producer have in common. */
export interface Shared extends Required<Omit<ProducerOptions, 'linger'>> {
  cluster: Cluster;
  codec: Codec;
  held: number; // bytes without a result
  failed: number; // records, since the last flush
  unreported: Unreported;
  changed: Condition;
  slots: SendSlots;
  turns: Turns;
  faults: FaultLog;
  running: Set<Sender>;
  onIdle(): void; // called when every batch has a result
  identity?: Promise<InitProducerResponse> | undefined;
}

/** Records on their way. */
export class PendingBatch extends Builder {
  packed: Buffer | undefined; // once it is numbered
  answer: Result | PulseError | undefined; // to its last attempt
  attempts = 0;
  damaged = 0;
  unsure = 0; // attempts that may have stored it
  done = false;

  constructor(
    readonly outcome: Outcome,
    readonly first: number,
    readonly opened: number,
    capacity?: number,
  ) {
    super(capacity);
  }

  split(place: Place, bytesMax: number): PendingBatch[] {
    const parts: PendingBatch[] = [];
    new Batch(this.build(codecFor('none'), anonymous, -1)).records(place).forEach((record, i) => {
      const last = parts.at(-1);
      if (last && last.count < this.count / 2 && last.add(record, bytesMax)) return;
      const part = new PendingBatch(this.outcome, this.first + i, this.opened);
      part.add(record, bytesMax);
      parts.push(part);
    });
    return parts;
  }
}

/** Runs for as long as it has batches. Numbered ones come before the others. */
export class Sender {
  batches: PendingBatch[] = [];
  open: PendingBatch | undefined; // the last one, while it takes records
  bytesMax: number;
  private lingering = false; // the open batch may wait for more records
  private slot: SlotRequest | undefined; // the latest request for a send slot
  private awaitingTurn = false;
  private hasSlot = false;
  private flight: PendingBatch[] = [];
  private identified: Shared['identity'];
  private awaitingIdentity = false; // the last attempt got no further than INIT_PRODUCER
  private identity = anonymous;
  private sequence = -1; // -1: it begins anew, under another identity
  private cause: PulseError | undefined; // of the last failure, until there is a success
  private timer: NodeJS.Timeout | undefined;
  private readonly recovery: Recovery;
  private readonly backoff = new Backoff();
  private readonly changed = new Condition();

  constructor(
    private readonly shared: Shared,
    private readonly place: Place,
  ) {
    this.bytesMax = Math.min(shared.batchBytes, shared.cluster.limits.batchBytesMax);
    this.recovery = new Recovery(shared.faults, `sending to ${nameOf(place)}`);
  }

  /** The topic that the application has named. */
  get destination(): string {
    const { topic } = this.place;
    return topic.startsWith(schedulePrefix) ? topic.slice(schedulePrefix.length) : topic;
  }

  enqueue(batch: PendingBatch): void {
    this.endLinger(); // the previous batch is full
    this.batches.push((this.open = batch));
    this.lingering = true;
    if (!this.awaitingTurn) this.shared.turns.enqueue(this.takeTurn);
    this.awaitingTurn = true;
    if (!this.timer) this.expire();
    if (!this.shared.running.has(this)) void this.run();
  }

  private readonly takeTurn = (): void => {
    this.awaitingTurn = false;
    this.changed.notify();
  };

  /** Returns whether a batch is still collecting messages until its turn of the event loop. */
  private collecting(batch: PendingBatch): boolean {
    return this.awaitingTurn && batch === this.open && this.lingering;
  }

  /** Sends the open batch as soon as possible. It accepts records until then. */
  endLinger(): void {
    this.lingering = false;
    this.shared.slots.grant(this.slot);
    this.changed.notify();
  }

  failAll(error: PulseError): void {
    for (const batch of [...this.batches]) this.finish(batch, error);
  }

  /** Fails what is out of time. Sending goes on undisturbed, or it might never catch up. */
  private expire(): void {
    this.timer = undefined;
    for (let head; (head = this.batches[0]);) {
      const left = head.opened + this.shared.deliveryTimeout - performance.now();
      if (left > 0) {
        this.timer = setTimeout(() => {
          this.expire();
        }, left).unref();
        return;
      }
      const fate = `${head.unsure ? 'may have been' : 'was not'} stored (send attempts: ${head.attempts})`;
      const text = `${this.cause?.message ?? 'the broker did not respond'}; the message ${fate}`;
      this.finish(head, new PulseError('DELIVERY_TIMEOUT', text, this.cause));
      this.releaseUnusedSlot();
    }
  }

  private releaseUnusedSlot(): void {
    if (this.flight.every((batch) => batch.done)) this.releaseSlot();
  }

  private releaseSlot(): void {
    if (this.hasSlot) this.shared.slots.release();
    this.hasSlot = false;
  }

  private async run(): Promise<void> {
    const { slots } = this.shared;
    this.shared.running.add(this);
    for (let head; (head = this.batches[0]); this.flight = []) {
      if (this.collecting(head)) {
        await this.changed.wait();
        continue;
      }
      const opened = head === this.open && this.lingering ? head.opened : -Infinity;
      if (!slots.tryTake(opened)) {
        await new Promise<void>((wake) => {
          slots.enqueue((this.slot = { opened, wake }));
        });
      }
      this.hasSlot = true;
      // A sender that has to wait for metadata or a connection passes its slot on.
      void nextTurn().then(() => {
        this.releaseUnusedSlot();
      });
      try {
        const topic = await this.prepare();
        await this.shared.cluster.withLeader('produce', this.place, (l) => this.pipeline(l, topic));
        this.releaseSlot();
      } catch (e) {
        this.releaseSlot();
        this.recover(this.flight[0] ?? head, PulseError.from(e));
        if (this.cause && this.backoff.atLongest) this.recovery.retrying(this.cause);
        if (this.cause) await this.backoff.wait(this.cause);
      }
    }
    this.shared.running.delete(this);
    clearTimeout(this.timer);
    this.timer = undefined;
  }

  private async prepare(): Promise<Topic> {
    const { shared } = this;
    this.awaitingIdentity = false;
    const topic = await shared.cluster.topic(this.place.topic);
    if (topic.topicId !== this.place.topicId) {
      this.place.topicId = topic.topicId;
      this.cause = undefined;
      this.renumber(); // a namesake knows none of the numbers
    }
    if (this.sequence < 0) {
      // Under one producer id a partition is numbered once.
      if (!shared.identity || shared.identity === this.identified) {
        shared.identity = shared.cluster.any().then((live) => live.ask(calls.initProducer, {}));
        shared.identity.catch(() => (shared.identity = undefined));
      }
      this.awaitingIdentity = true;
      this.identity = await (this.identified = shared.identity);
      this.awaitingIdentity = false;
      this.sequence = 0;
    }
    return topic;
  }

  /** Sends over one connection until nothing is left, or the first batch in flight has failed. */
  private async pipeline(live: Connection, topic: Topic): Promise<void> {
    if (this.batches[0]) this.send(live, this.batches[0]);
    for (let head; (head = this.flight[0]);) {
      const next = this.next(topic);
      const linger = next ? this.lingerLeft(next) : 0;
      if (head.answer instanceof PulseError) {
        await this.changed.until(() => this.flight.every((batch) => batch.answer));
        throw head.answer;
      } else if (head.answer) {
        this.flight.shift();
        this.cause = undefined;
        this.backoff.reset();
        this.recovery.worked();
      } else if (!next || this.collecting(next)) {
        await this.changed.wait();
      } else if (linger > 0) {
        const timer = setTimeout(() => {
          this.changed.notify();
        }, linger);
        await this.changed.wait();
        clearTimeout(timer);
      } else {
        this.send(live, next);
      }
    }
  }

  private lingerLeft(batch: PendingBatch): number {
    if (batch !== this.open || !this.lingering) return 0;
    return batch.opened + this.shared.slots.linger - performance.now();
  }

  /** Gives the batch that may follow those in flight. */
  private next(topic: Topic): PendingBatch | undefined {
    const most = Math.min(inFlightMax, this.shared.cluster.limits.producerBatchesInFlightMax);
    if (this.cause || this.flight.length >= most || performance.now() > topic.freshUntil) return;
    const next = this.batches.find((batch) => !this.flight.includes(batch));
    // The broker remembers five batches: new ones would push out one that is repeated.
    return next?.packed || this.flight.every((batch) => batch.unsure <= 1) ? next : undefined;
  }

  private send(live: Connection, batch: PendingBatch): void {
    if (!this.hasSlot) this.shared.slots.take();
    this.hasSlot = true;
    if (batch === this.open) this.open = undefined;
    if (!batch.packed) {
      batch.packed = batch.build(this.shared.codec, this.identity, this.sequence);
      this.sequence = (this.sequence + batch.count) % 2 ** 31;
    }
    batch.attempts++;
    batch.unsure++;
    batch.answer = undefined;
    this.flight.push(batch);
    void this.produce(live, batch, batch.packed).then((answer) => {
      batch.answer = answer;
      if (!(answer instanceof PulseError)) this.finish(batch, answer);
      else if (!unsure.has(answer.code)) batch.unsure--;
      this.changed.notify();
    });
  }

  private async produce(
    live: Connection,
    pending: PendingBatch,
    batch: Buffer,
  ): Promise<Result | PulseError> {
    const { topic, topicId, partition } = this.place;
    const { destination } = this;
    const scheduled = topic !== destination;
    const request = {
      topicId,
      partition,
      leaderEpoch: -1,
      acks: Acks.durable,
      timeoutMs: 0,
      batch,
    };
    try {
      const { baseOffset, durability, duplicate, dropped } = await live.ask(calls.produce, request);
      for (const known of dropped?.duplicates ?? [])
        pending.outcome.duplicates.set(pending.first + known.position, known.offset);
      const offset = scheduled ? null : baseOffset;
      // Spreading the common fields would cost a tenth of a small batch's CPU time.
      return {
        topic: destination,
        partition,
        scheduled,
        offset,
        duplicate,
        durability: durabilities[durability] ?? 'none',
      };
    } catch (e) {
      const error = PulseError.from(e);
      if (error.code !== 'DUPLICATE_SEQUENCE') return error;
      return {
        topic: destination,
        partition,
        scheduled,
        offset: null,
        duplicate: true,
        durability: 'none',
      };
    }
  }

  private recover(head: PendingBatch, e: PulseError): void {
    const repeated = this.cause?.code === e.code;
    this.cause = e;
    if (e.retriable || (this.awaitingIdentity && !forbidden.has(e.code))) return;
    switch (e.code) {
      case 'CORRUPT_BATCH':
        if (head.damaged++ < damagedRetries) return;
        break;
      case 'UNKNOWN_TOPIC':
        if (!repeated) return; // METADATA may know a namesake
        this.failAll(e);
        break;
      case 'OUT_OF_ORDER_SEQUENCE':
        this.renumber();
        return;
      case 'UNKNOWN_PRODUCER':
      case 'INVALID_PRODUCER_EPOCH':
        for (const batch of this.batches.filter((b) => b.unsure)) this.finish(batch, e);
        this.renumber();
        if (e.code === 'UNKNOWN_PRODUCER') return;
        break;
      case 'BATCH_TOO_LARGE':
      case 'INVALID_TIMESTAMP':
      case 'INVALID_REQUEST':
        if (head.count === 1 || head.unsure || head.done) break;
        this.halve(e);
        return;
    }
    this.finish(head, e);
    this.cause = undefined;
  }

  /** Begins anew with batches of which none is stored. */
  private renumber(): void {
    this.sequence = -1;
    for (const batch of this.batches) Object.assign(batch, { packed: undefined, unsure: 0 });
  }

  /** Closes in on the record that is to blame, and makes all batches small enough. */
  private halve(e: PulseError): void {
    const limit = e.code === 'BATCH_TOO_LARGE' && e.details?.limit;
    if (limit) this.bytesMax = Math.min(this.bytesMax, Number(limit));
    this.renumber();
    this.open = this.cause = undefined;
    this.batches = this.batches.flatMap((batch, i) => {
      if (i > 0 && batch.size <= this.bytesMax) return batch;
      const parts = batch.split(this.place, this.bytesMax);
      this.shared.held += parts.reduce((sum, part) => sum + part.size, -batch.size);
      return parts;
    });
  }

  private finish(batch: PendingBatch, result: Result | PulseError): void {
    if (batch.done) return;
    batch.done = true;
    this.batches.splice(this.batches.indexOf(batch), 1);
    if (batch === this.open) this.open = undefined;
    countUnsent(-batch.count);
    this.shared.slots.messages -= batch.count;
    if (result instanceof PulseError) {
      this.shared.failed += batch.count;
      batch.outcome.fail(
        batch.first,
        batch.count,
        result,
        this.destination,
        this.shared.unreported,
      );
    } else {
      batch.outcome.set(batch.first, batch.count, result);
    }
    this.shared.held -= batch.size;
    if (!this.shared.held) this.shared.onIdle();
    this.shared.changed.notify();
  }
}
