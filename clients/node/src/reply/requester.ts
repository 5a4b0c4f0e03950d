/** The calling side of "Request and reply" in docs/protocol/behaviour.md. */

import { randomUUID } from 'node:crypto';

import { Consumer } from '../consume/consumer.js';
import { withDefaults } from '../defaults.js';
import { PartitionError, PulseError } from '../errors.js';
import { checkOptions } from '../known-options.js';
import type { Cluster } from '../net/cluster.js';
import type { RequestOptions } from '../options.js';
import { Producer } from '../produce/producer.js';
import { headerOf, listHeaders } from '../records/headers.js';
import type { ConsumerRecord, Data, Header } from '../records/record.js';
import { limited, race } from '../waiting.js';

/** Sends requests and waits for their replies. Any number of requests may be pending. */
export class Requester {
  /** The pending requests by correlation ID. */
  private readonly pending = new Map<string, (reply: ConsumerRecord | PulseError) => void>();
  private failure: PulseError | undefined;

  private constructor(
    private readonly producer: Producer,
    private readonly replies: Consumer,
    private readonly topic: string,
    private readonly partition: number,
  ) {
    void this.read();
  }

  /** @internal */
  static async open(cluster: Cluster, topic: string): Promise<Requester> {
    const options = { start: 'latest', reset: 'earliest', skipDamaged: true } as const;
    let partition: number | undefined;
    const replies = await Consumer.open(cluster, [topic], options, (all) => [
      (partition ??= Math.floor(Math.random() * all.length)),
    ]);
    return new Requester(new Producer(cluster, {}), replies, topic, partition ?? 0);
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
    if (this.failure) throw this.failure;
    const id = randomUUID();
    const replied = new Promise<ConsumerRecord | PulseError>((resolve) => {
      this.pending.set(id, resolve);
    });
    const headers: Header[] = [
      ...listHeaders(options),
      ['reply-to', this.topic],
      ['reply-partition', String(this.partition)],
      ['correlation-id', id],
    ];
    const { key = null, priority = 0 } = options;
    const exchange = async (signal: AbortSignal): Promise<ConsumerRecord | PulseError> => {
      try {
        await this.producer.send(topic, value, { key, priority, headers, ttl: timeout, signal });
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

  private async read(): Promise<void> {
    while (!this.failure) {
      try {
        for await (const reply of this.replies)
          this.pending.get(String(headerOf(reply, 'correlation-id')))?.(reply);
        this.failure = new PulseError('CLOSED', 'the requester is closed');
      } catch (e) {
        if (!(e instanceof PartitionError) || e.stopped) this.failure = PulseError.from(e);
      }
    }
    for (const finish of this.pending.values()) finish(this.failure);
  }

  /** Closes the requester. Pending requests fail with CLOSED. */
  async close(): Promise<void> {
    await Promise.all([this.replies.close(), this.producer.close(0)]);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
