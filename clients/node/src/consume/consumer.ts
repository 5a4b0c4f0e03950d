/** Reading partitions without a group. */

import { type Cluster, placeIn } from '../net/cluster.js';
import type { ConsumerOptions } from '../options.js';
import { ignore, retry } from '../waiting.js';
import { at, Partition } from './partition.js';
import { keyOf, Reading } from './reading.js';

/**
 * Reads all partitions of its topics, each in order. It does not commit offsets: to resume after a
 * restart, store the offsets with your results and call `seek`.
 */
export class Consumer extends Reading {
  private growing: NodeJS.Timeout | undefined;

  /** @internal */
  static async open(
    cluster: Cluster,
    topics: string[],
    options: ConsumerOptions,
    select = (all: number[]) => all,
  ): Promise<Consumer> {
    if (!topics.length) throw new RangeError('no topic was given');
    const consumer = new Consumer(cluster, undefined, options);
    const addAll = (): Promise<unknown> =>
      Promise.all(topics.map((name) => consumer.add(name, select)));
    cluster.users.add(consumer);
    try {
      await retry(addAll, cluster.settings.requestTimeout);
    } catch (e) {
      await consumer.close();
      throw e;
    }
    // Fetch only now, so that the offset lookups don't share a slow link with downloads.
    for (const p of consumer.partitions.values()) consumer.fetcher.start(p);
    // What fails here is told by the partitions that are read.
    consumer.growing = setInterval(
      () => void addAll().catch(ignore),
      cluster.settings.metadataAge,
    ).unref();
    return consumer;
  }

  private async add(name: string, select: (all: number[]) => number[]): Promise<void> {
    const topic = await this.cluster.topic(name, true);
    const added = select([...topic.partitions.keys()])
      .filter((partition) => !this.partitions.has(keyOf({ topic: name, partition })))
      .map((partition) => new Partition(placeIn(topic, partition)));
    // All records of a partition that the topic has gained are new.
    if (this.growing) for (const p of added) p.move(at(0n), true);
    await Promise.all(added.map((p) => this.locate(p)));
    for (const p of added) {
      if (this.closed || this.partitions.has(keyOf(p.place))) continue;
      this.partitions.set(keyOf(p.place), p);
      if (this.growing) this.fetcher.start(p);
    }
  }

  /** Stops reading and ends any loop over the consumer. */
  close(): Promise<void> {
    clearInterval(this.growing);
    this.stopReading();
    this.cluster.users.delete(this);
    return Promise.resolve();
  }
}
