/** Administration of topics and groups. */

import { toOffset } from './defaults.js';
import { PulseError } from './errors.js';
import { type Cluster, placeIn, type Topic } from './net/cluster.js';
import type { Call } from './net/connection.js';
import type { Start } from './options.js';
import type { DescribeGroupResponse } from './protocol/describe-group.js';
import type { QueuePartition } from './protocol/describe-queue.js';
import type { DescribeTopicResponse } from './protocol/describe-topic.js';
import type { FetchOffsetsResult } from './protocol/fetch-offsets.js';
import type { ListedGroup } from './protocol/list-groups.js';
import { type MetadataTopic, TopicSelection } from './protocol/metadata.js';
import type { TopicConfig } from './protocol/shared.js';
import { calls } from './protocol/tables.js';
import { Scheduler } from './scheduler.js';
import { ignore, retry } from './waiting.js';

const byName = { topicId: '0'.repeat(32), validateOnly: false, timeoutMs: 0 };

export interface TopicOptions {
  partitions?: number;
  /** Settings such as retention.ms; null is the broker's default. */
  config?: Record<string, string | null>;
}

/** How far a group has come in a partition. */
export type GroupOffset = FetchOffsetsResult & { topic: string };

const settings = (config: TopicOptions['config'] = {}): TopicConfig[] =>
  Object.entries(config).flatMap(([key, value]) => (value === null ? [] : { key, value }));

const changes = (
  config: Record<string, string | null>,
): { set: TopicConfig[]; unset: string[] } => ({
  set: settings(config),
  unset: Object.keys(config).filter((key) => config[key] === null),
});

async function pages<Page extends { cursor: Uint8Array }>(
  ask: (cursor: Uint8Array) => Promise<Page>,
): Promise<Page[]> {
  const all = [await ask(new Uint8Array())];
  for (const page of all) if (page.cursor.length) all.push(await ask(page.cursor));
  return all;
}

/** Questions are repeated until the request timeout; changes are sent once. */
export class Admin {
  /** @internal */
  constructor(private readonly cluster: Cluster) {}

  private retry<T>(attempt: () => Promise<T>): Promise<T> {
    return retry(attempt, this.cluster.settings.requestTimeout);
  }

  private async ask<Q, A>(call: Call<Q, A>, request: NoInfer<Q>, node?: number): Promise<A> {
    const live = node === undefined ? this.cluster.any() : this.cluster.node('produce', node);
    return (await live).ask(call, request);
  }

  private async change<Q extends { name: string }>(
    call: Call<Q, unknown>,
    request: NoInfer<Q>,
  ): Promise<void> {
    await (await this.retry(() => this.cluster.any())).ask(call, request);
    this.cluster.topics.delete(request.name);
  }

  private topic(name: string): Promise<Topic> {
    return this.retry(() => this.cluster.topic(name, true));
  }

  /** Creates a topic. What is left out is the broker's default. */
  createTopic(name: string, options: TopicOptions & { replicas?: number } = {}): Promise<void> {
    const { partitions = 0, replicas = 0, config } = options;
    const configs = settings(config);
    return this.change(calls.createTopic, { ...byName, name, partitions, replicas, configs });
  }

  /** Gives a topic more partitions, or other settings. */
  alterTopic(name: string, { partitions = 0, config = {} }: TopicOptions): Promise<void> {
    return this.change(calls.alterTopic, { ...byName, name, partitions, ...changes(config) });
  }

  /** Deletes a topic with all of its records. */
  deleteTopic(name: string): Promise<void> {
    return this.change(calls.deleteTopic, { ...byName, name });
  }

  /** Gives a topic's settings, and its partitions as their leaders see them. */
  async describeTopic(name: string): Promise<DescribeTopicResponse> {
    const found = await this.retry(() => this.ask(calls.describeTopic, { ...byName, name }));
    for (const node of new Set(found.partitions.filter((p) => p.error.code).map((p) => p.leader))) {
      const other = await this.ask(calls.describeTopic, { ...byName, name }, node).catch(ignore);
      for (const [i, p] of other?.partitions.entries() ?? [])
        if (p.leader === node) found.partitions[i] = p;
    }
    return found;
  }

  async topics(): Promise<MetadataTopic[]> {
    const selection = TopicSelection.all;
    const all = await this.retry(() =>
      pages((cursor) => this.cluster.metadata({ selection, cursor })),
    );
    return all.flatMap((page) => page.topics);
  }

  /** Gives the offset at which a consumer would start, for each partition. */
  async offsets(topic: string, at: Start = 'latest'): Promise<bigint[]> {
    const found = await this.topic(topic);
    const places = found.partitions.map((_, number) => placeIn(found, number));
    return Promise.all(places.map((place) => this.retry(() => this.cluster.offset(place, at))));
  }

  /** Drops the records before an offset, and gives the first offset that is left. */
  async deleteRecords(topic: string, partition: number, before: bigint | number): Promise<bigint> {
    const place = placeIn(await this.topic(topic), partition);
    const request = { ...place, leaderEpoch: -1, beforeOffset: toOffset(before), timeoutMs: 0 };
    const answer = this.cluster.withLeader('produce', place, (live) =>
      live.ask(calls.deleteRecords, request),
    );
    return (await answer).logStartOffset;
  }

  /** Gives the scheduled records and recurring schedules of a topic. */
  scheduler(topic: string): Scheduler {
    return new Scheduler(this.cluster, topic);
  }

  groups(): Promise<ListedGroup[]> {
    return this.retry(async () => {
      const nodes = new Set(
        (await this.cluster.groupsTopic(true))?.partitions.map((p) => p.leader),
      );
      const lists = [...nodes].map((node) =>
        pages((cursor) => this.ask(calls.listGroups, { cursor, pageGroupsMax: 0 }, node)),
      );
      return (await Promise.all(lists)).flat().flatMap((page) => page.groups);
    });
  }

  /** Gives a group's state, and its members with their partitions. */
  describeGroup(group: string): Promise<DescribeGroupResponse> {
    return this.retry(() => this.cluster.askCoordinator(calls.describeGroup, { group }));
  }

  groupOffsets(group: string): Promise<GroupOffset[]> {
    return this.askLeaders(calls.fetchOffsets, { group, all: true, items: [] });
  }

  /** Counts what a queue group has available, leased and dead in each partition. */
  describeQueue(group: string): Promise<(QueuePartition & { topic: string })[]> {
    return this.askLeaders(calls.describeQueue, { group, all: true, items: [] });
  }

  /** Changes settings of a queue group, such as order or max.rate; null is the default. */
  async alterQueue(group: string, config: Record<string, string | null>): Promise<void> {
    const request = { group, ...changes(config), validateOnly: false, timeoutMs: 0 };
    await (await this.retry(() => this.cluster.any())).ask(calls.alterQueue, request);
  }

  /** Stops the deliveries to all members. What is leased can still be settled. */
  pauseQueue(group: string): Promise<void> {
    return this.alterQueue(group, { paused: 'true' });
  }

  resumeQueue(group: string): Promise<void> {
    return this.alterQueue(group, { paused: null });
  }

  /** Gives every setting of a queue group. */
  async queueConfig(group: string): Promise<Record<string, string>> {
    const { configs } = await this.retry(() => this.ask(calls.describeQueueConfig, { group }));
    return Object.fromEntries(configs.map(({ key, value }) => [key, value]));
  }

  /** Puts together the items of each broker that leads something, by topic and partition. */
  private askLeaders<Q, Item extends { topicId: string; partition: number }>(
    call: Call<Q, { items: Item[] }>,
    request: NoInfer<Q>,
  ): Promise<(Item & { topic: string })[]> {
    return this.retry(async () => {
      const topics = await this.topics();
      const names = new Map(topics.map((t) => [t.topicId, t.name]));
      const nodes = new Set(topics.flatMap((t) => t.partitions.flatMap((p) => p.leader || [])));
      const answers = await Promise.all([...nodes].map((node) => this.ask(call, request, node)));
      return answers
        .flatMap(({ items }) => items.map((p) => ({ ...p, topic: names.get(p.topicId) ?? '' })))
        .sort((a, b) => a.topic.localeCompare(b.topic) || a.partition - b.partition);
    });
  }

  /** Sets where a group goes on, by partition. It has no members, or force removes them. */
  async seekGroup(
    group: string,
    topic: string,
    offsets: Record<number, bigint | number>,
    { force = false } = {},
  ): Promise<void> {
    const found = await this.topic(topic);
    const wanted = Object.entries(offsets).map(([number, offset]) => ({
      ...placeIn(found, Number(number)),
      offset: toOffset(offset),
    }));
    // Twice does no harm.
    const fence = await this.retry(() =>
      this.cluster.askCoordinator(calls.fenceGroup, { group, force }),
    );
    for (const place of wanted) {
      const items = [{ ...place, ownerEpoch: fence.epoch, lastEpoch: -1, metadata: '' }];
      await this.cluster.withLeader('produce', place, async (live) => {
        const answer = await live.ask(calls.commitOffset, { group, seek: true, items });
        PulseError.check(answer.items[0]);
      });
    }
  }

  /** Deletes a group without members, and what it has committed. */
  async deleteGroup(group: string): Promise<void> {
    await this.cluster.askCoordinator(calls.deleteGroup, { group });
  }
}
