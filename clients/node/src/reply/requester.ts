/** The calling side of "Request and reply" in docs/protocol/behaviour.md. */

import { randomUUID } from 'node:crypto';

import { Consumer } from '../consume/consumer.js';
import { withDefaults } from '../defaults.js';
import { PartitionError, PulseError } from '../errors.js';
import { checkOptions } from '../known-options.js';
import type { Cluster } from '../net/cluster.js';
import type { RequestOptions } from '../options.js';
import { Producer } from '../produce/producer.js';
import { Unreported } from '../produce/unreported.js';
import { headerOf, listHeaders } from '../records/headers.js';
import type { ConsumerRecord, Data, Header } from '../records/record.js';
import { limited, race } from '../waiting.js';

const closedError = (): PulseError => new PulseError('CLOSED', 'the requester is closed');

/** Sends requests and waits for their replies. Any number of requests may be pending. */
export class Requester {
  /** The pending requests by correlation ID. */
  private readonly pending = new Map<string, (reply: ConsumerRecord | PulseError) => void>();
  private readonly producer: Producer;
  private replies: Consumer | undefined;
  private partition: number | undefined; // of the replies, unless reading them has failed
  private reopening: Promise<number> | undefined;
  private closed: PulseError | undefined;

  private constructor(
    private readonly cluster: Cluster,
    private readonly topic: string,
  ) {
    // Each request reports its own failure, so the client's close has nothing to add.
    this.producer = new Producer(cluster, {}, new Unreported());
  }

  /** @internal */
  static async open(cluster: Cluster, topic: string): Promise<Requester> {
    const requester = new Requester(cluster, topic);
    await requester.listen();
    return requester;
  }

  private async listen(): Promise<number> {
    const options = { start: 'latest', reset: 'earliest', skipDamaged: true } as const;
    let partition: number | undefined;
    try {
      this.replies = await Consumer.open(this.cluster, [this.topic], options, (all) => [
        (partition ??= Math.floor(Math.random() * all.length)),
      ]);
    } finally {
      this.reopening = undefined;
    }
    if (this.closed) await this.replies.close();
    this.partition = partition ?? 0;
    void this.read(this.replies);
    return this.partition;
  }

  /**
   * Sends a request and returns the first reply. It rejects with REPLY_ERROR if the responder
   * failed, and with NO_REPLY at the timeout. The request expires at the timeout, but it may
   * already have been processed by then.
   */
  async request(topic: string, value: Data, options: RequestOptions = {}): Promise<ConsumerRecord> {
    checkOptions.request(options);
    const { timeout } = withDefaults({ timeout: options.timeout ?? 30_000 }, {});
    if (topic === this.topic)
      throw new RangeError(`a request to "${topic}" would be its own reply; use another topic`);
    if (this.closed) throw this.closed;
    const id = randomUUID();
    const replied = new Promise<ConsumerRecord | PulseError>((resolve) => {
      this.pending.set(id, resolve);
    });
    const own = listHeaders(options);
    const { key = null, priority = 0 } = options;
    const exchange = async (signal: AbortSignal): Promise<ConsumerRecord | PulseError> => {
      try {
        let { partition } = this;
        let ttl = timeout;
        if (partition === undefined) {
          const deadline = performance.now() + timeout;
          partition = await race((this.reopening ??= this.listen()), signal);
          ttl = Math.max(Math.floor(deadline - performance.now()), 1);
        }
        const headers: Header[] = [
          ...own,
          ['reply-to', this.topic],
          ['reply-partition', String(partition)],
          ['correlation-id', id],
        ];
        await this.producer.send(topic, value, { key, priority, headers, ttl, signal });
        return await race(replied, signal);
      } catch (e) {
        if (e !== signal.reason) throw e;
        return new PulseError('NO_REPLY', `no reply from topic "${topic}" in ${timeout} ms`);
      }
    };
    try {
      options.signal?.throwIfAborted();
      const reply = await limited(timeout, exchange, options.signal);
      if (reply instanceof PulseError) throw reply;
      const text = headerOf(reply, 'reply-error');
      if (text) throw new PulseError('REPLY_ERROR', text.toString());
      return reply;
    } finally {
      this.pending.delete(id);
    }
  }

  /** Reads until an error, which fails the pending requests. The next request listens again. */
  private async read(replies: Consumer): Promise<void> {
    let failure: PulseError | undefined;
    while (!failure) {
      try {
        for await (const reply of replies)
          this.pending.get(String(headerOf(reply, 'correlation-id')))?.(reply);
        failure = this.closed ??= closedError();
      } catch (e) {
        if (!(e instanceof PartitionError) || e.stopped) failure = PulseError.from(e);
      }
    }
    this.partition = undefined;
    for (const finish of this.pending.values()) finish(failure);
    await replies.close();
  }

  /** Closes the requester. Pending requests fail with CLOSED. */
  async close(): Promise<void> {
    this.closed ??= closedError();
    await Promise.all([this.replies?.close(), this.producer.stop(0)]);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
