/** Sending objects to one topic. */

import type { Abortable } from '../options.js';
import type { Result, SendOptions } from '../records/record.js';
import type { Serializer } from '../serializer.js';
import type { Delivery } from './delivery.js';
import type { Producer } from './producer.js';

/** Serializes values and sends them to one topic. Create it with `client.producer(topic)`. */
export class TypedProducer<T> {
  /** @internal */
  constructor(
    private readonly producer: Producer,
    private readonly topic: string,
    private readonly serializer: Serializer<T>,
  ) {}

  /** Sends a value and waits until it is stored. */
  send(value: T, options?: SendOptions): Promise<Result> {
    try {
      return this.producer.send(this.topic, this.serializer.serialize(value), options);
    } catch (e) {
      return this.producer.refuse(this.topic, e as Error);
    }
  }

  /** Buffers a value for sending. It waits only for topic metadata and buffer space. */
  submit(value: T, options?: SendOptions): Promise<Delivery> {
    try {
      return this.producer.submit(this.topic, this.serializer.serialize(value), options);
    } catch (e) {
      return this.producer.refuse(this.topic, e as Error);
    }
  }

  /**
   * Waits for all pending results. It throws a SendsFailedError if sends have failed and you haven't
   * received their errors. Otherwise it returns the number of failures since the last flush.
   */
  flush(options?: Abortable): Promise<number> {
    return this.producer.flush(options);
  }

  /** Stops accepting messages and flushes. Messages left at the timeout fail with CLOSED. */
  close(timeout?: number): Promise<number> {
    return this.producer.close(timeout);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}
