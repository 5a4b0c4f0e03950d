/** Administration of topics and groups. */

import { toOffset } from './defaults.js';
import { PulseError } from './errors.js';
import { checkOptions } from './known-options.js';
import { resendIfRejected, Rotation } from './net/admin-requests.js';
import { type Cluster, type Place, placeIn, type Topic } from './net/cluster.js';
import type { Call, Connection } from './net/connection.js';
import { checkCoverage, leadersOf } from './net/coverage.js';
import type { Start } from './options.js';
import type { DescribeDeadLettersResponse } from './protocol/describe-dead-letters.js';
import type { DescribeGroupResponse } from './protocol/describe-group.js';
import type { QueuePartition } from './protocol/describe-queue.js';
import type { DescribeTopicResponse } from './protocol/describe-topic.js';
import type { FetchOffsetsResult } from './protocol/fetch-offsets.js';
import { GroupKind } from './protocol/join-group.js';
import type { ListedGroup } from './protocol/list-groups.js';
import { type MetadataTopic, TopicSelection } from './protocol/metadata.js';
import type { Coverage, TopicConfig } from './protocol/shared.js';
import { calls } from './protocol/tables.js';
import { createQueue } from './queue/create.js';
import * as deadLetters from './queue/dead-letters.js';
import { findJob, type JobQuery, type JobStatus } from './queue/find.js';
import { Scheduler } from './scheduler.js';
import type { Names } from './transaction/names.js';
import { ignore, retry } from './waiting.js';

const byName = { topicId: '0'.repeat(32), validateOnly: false, timeoutMs: 0 };

export interface TopicOptions {
  partitions?: number;
  /** Topic settings such as retention.ms. null selects the broker's default. */
  config?: Record<string, string | null>;
}

export interface AlterOptions {
  /**
   * Whether the change may lose or reorder messages. Default: false, and such a change fails with
   * UNCONFIRMED_DATA_LOSS. The error has the counts.
   */
  allowDataLoss?: boolean;
}

export interface CreateQueueOptions extends TopicOptions {
  /** The name of the queue group. Default: the topic's name. */
  group?: string;
  replicas?: number;
  /** Whether to apply `config` to a topic that already exists. Default: false. */
  update?: boolean;
}

/** A group's progress in one partition. */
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

/** All topics, and the metadata version of the oldest page that they came in. */
interface TopicList {
  epoch: bigint;
  topics: MetadataTopic[];
}

/**
 * Manages topics and groups. Queries are retried until the request timeout. A change is sent again
 * only if a node has rejected it, because the node is shutting down or is not the leader.
 */
export class Admin {
  /** @internal */
  constructor(
    private readonly cluster: Cluster,
    private readonly names: Names,
  ) {}

  private retry<T>(attempt: () => Promise<T>): Promise<T> {
    return retry(attempt, this.cluster.settings.requestTimeout);
  }

  private resend<T>(attempt: () => Promise<T>): Promise<T> {
    return resendIfRejected(attempt, this.cluster.settings.requestTimeout);
  }

  private async ask<Q, A>(call: Call<Q, A>, request: NoInfer<Q>, node: number): Promise<A> {
    return (await this.cluster.node('produce', node)).ask(call, request);
  }

  /** Sends a query that any node can serve. */
  private read<Q, A>(call: Call<Q, A>, request: NoInfer<Q>): Promise<A> {
    return new Rotation(this.cluster).read((live) => live.ask(call, request));
  }

  /** Sends a change to any node. It can't be repeated after a disconnect, so a PING goes first. */
  private async write<Q>(call: Call<Q, unknown>, request: NoInfer<Q>): Promise<void> {
    const nodes = new Rotation(this.cluster);
    await this.resend(async () => {
      const live = await nodes.read((each) =>
        each.ask(calls.ping, { opaque: 0n }).then(() => each),
      );
      await nodes.run(live, () => live.ask(call, request));
    });
  }

  private async change<Q extends { name: string }>(
    call: Call<Q, unknown>,
    request: NoInfer<Q>,
  ): Promise<void> {
    await this.write(call, request);
    this.cluster.topics.delete(request.name);
  }

  /** Sends a change with the metadata epoch, so that a delayed request can't undo a later one. */
  private async guarded(send: (guard: { metadataEpoch: bigint }) => Promise<void>): Promise<void> {
    for (let { metadataEpoch } = await this.retry(() => this.cluster.metadata({})); ;) {
      try {
        await send({ metadataEpoch });
        return;
      } catch (e) {
        const newer = e instanceof PulseError && e.code === 'STALE_EPOCH' && e.details?.limit;
        if (!newer || newer <= metadataEpoch) throw e;
        metadataEpoch = newer; // the caller still wants the change
      }
    }
  }

  private topic(name: string): Promise<Topic> {
    return this.retry(() => this.cluster.topic(name, true));
  }

  /** Creates a topic. Omitted options use the broker's defaults. */
  async createTopic(
    name: string,
    options: TopicOptions & { replicas?: number } = {},
  ): Promise<void> {
    checkOptions.createTopic(options);
    return this.create(name, options, false);
  }

  /** @internal */
  create(name: string, options: CreateQueueOptions, validateOnly: boolean): Promise<void> {
    const { partitions = 0, replicas = 0, config } = options;
    const request = { ...byName, name, partitions, replicas, validateOnly };
    return this.change(calls.createTopic, { ...request, configs: settings(config) });
  }

  /**
   * Creates a topic, the dead-letter topic NAME.dead and a queue group. A failing job gets 10
   * attempts over about five hours, unless `config` overrides that. It is safe to call this at
   * every startup. An existing topic gets a dead-letter topic if it has none. If it differs from
   * the options, the call fails with TOPIC_EXISTS and changes nothing. `update` applies a changed
   * `config` instead, but never changes the partitions or replicas.
   *
   * A queue accepts only the groups that were created on it. To add one, call this again with that
   * group, which needs the manage permission on the topic.
   */
  async createQueue(name: string, options: CreateQueueOptions = {}): Promise<void> {
    checkOptions.createQueue(options);
    return createQueue(this, this.cluster, name, options);
  }

  /** Adds partitions to a topic or changes its settings. */
  async alterTopic(name: string, options: TopicOptions & AlterOptions): Promise<void> {
    checkOptions.alterTopic(options);
    const { partitions = 0, config = {}, allowDataLoss = false } = options;
    const request = { ...byName, name, partitions, ...changes(config), allowDataLoss };
    return this.guarded((guard) => this.change(calls.alterTopic, { ...request, ...guard }));
  }

  /**
   * Throws if the broker would reject a change of these settings.
   * @internal
   */
  validateSettings(name: string, config: Record<string, string | null>): Promise<void> {
    const request = { ...byName, name, partitions: 0, ...changes(config), validateOnly: true };
    return this.write(calls.alterTopic, request);
  }

  /**
   * Sets a topic setting to the result of `next`, unless that is undefined. If another client
   * changes the topic meanwhile, `next` is called again.
   * @internal
   */
  async updateSetting(
    name: string,
    key: string,
    next: (topic: DescribeTopicResponse) => string | undefined,
  ): Promise<void> {
    for (;;) {
      const { metadataEpoch } = await this.retry(() => this.cluster.metadata({}));
      const value = next(await this.describeTopic(name));
      if (value === undefined) return;
      const request = { ...byName, name, partitions: 0, ...changes({ [key]: value }) };
      try {
        await this.change(calls.alterTopic, { ...request, metadataEpoch });
        return;
      } catch (e) {
        if (!(e instanceof PulseError && e.code === 'STALE_EPOCH')) throw e;
      }
    }
  }

  /** Deletes a topic and all of its messages. */
  deleteTopic(name: string): Promise<void> {
    return this.guarded((guard) => this.change(calls.deleteTopic, { ...byName, name, ...guard }));
  }

  /** Returns a topic's settings and the state of each partition, as reported by its leader. */
  async describeTopic(name: string): Promise<DescribeTopicResponse> {
    const found = await this.read(calls.describeTopic, { ...byName, name });
    for (const node of new Set(found.partitions.filter((p) => p.error.code).map((p) => p.leader))) {
      const other = await this.ask(calls.describeTopic, { ...byName, name }, node).catch(ignore);
      for (const [i, p] of other?.partitions.entries() ?? [])
        if (p.leader === node) found.partitions[i] = p;
    }
    return found;
  }

  async topics(): Promise<MetadataTopic[]> {
    return (await new Rotation(this.cluster).read((live) => this.listTopics(true, live))).topics;
  }

  private async listTopics(complete: boolean, at: Connection): Promise<TopicList> {
    const selection = TopicSelection.all;
    const all = await pages((cursor) => this.cluster.metadata({ selection, cursor, complete }, at));
    const epoch = all.map((page) => page.metadataEpoch).reduce((a, b) => (a < b ? a : b));
    return { epoch, topics: all.flatMap((page) => page.topics) };
  }

  /** Returns the offset that a start position resolves to in each partition. */
  async offsets(topic: string, at: Start = 'latest'): Promise<bigint[]> {
    const found = await this.topic(topic);
    const places = found.partitions.map((_, number) => placeIn(found, number));
    return Promise.all(places.map((place) => this.retry(() => this.cluster.offset(place, at))));
  }

  /** Deletes the messages before an offset and returns the new log start offset. */
  async deleteRecords(topic: string, partition: number, before: bigint | number): Promise<bigint> {
    const place = placeIn(await this.topic(topic), partition);
    const request = { ...place, leaderEpoch: -1, beforeOffset: toOffset(before), timeoutMs: 0 };
    const answer = this.resend(() =>
      this.cluster.withLeader('produce', place, (live) => live.ask(calls.deleteRecords, request)),
    );
    return (await answer).logStartOffset;
  }

  /** Returns the API for a topic's delayed messages and recurring schedules. */
  scheduler(topic: string): Scheduler {
    return new Scheduler(this.cluster, topic);
  }

  groups(): Promise<ListedGroup[]> {
    return this.retry(() => this.listGroups());
  }

  private async listGroups(): Promise<ListedGroup[]> {
    const topic = await this.cluster.groupsTopic(true);
    const topics = topic ? [topic] : [];
    const lists = leadersOf(topics).map(async (node) => {
      const all = await pages((cursor) =>
        this.ask(calls.listGroups, { cursor, pageGroupsMax: 0 }, node),
      );
      checkCoverage(topics, node, all);
      return all;
    });
    return (await Promise.all(lists)).flat().flatMap((page) => page.groups);
  }

  /** Returns a group's state, its members and their partitions. */
  describeGroup(group: string): Promise<DescribeGroupResponse> {
    return this.retry(() => this.cluster.askCoordinator(calls.describeGroup, { group }));
  }

  groupOffsets(group: string): Promise<GroupOffset[]> {
    return this.askLeaders(calls.fetchOffsets, { group, all: true, items: [] });
  }

  /** Returns a queue group's counts of ready, leased and dead jobs in each partition. */
  describeQueue(group: string): Promise<(QueuePartition & { topic: string })[]> {
    return this.askLeaders(calls.describeQueue, { group, all: true, items: [] });
  }

  /**
   * Like describeQueue, but it needs no controller and can omit the newest topics.
   * @internal
   */
  describeQueueStale(group: string): Promise<(QueuePartition & { topic: string })[]> {
    return this.askLeaders(calls.describeQueue, { group, all: true, items: [] }, false);
  }

  /** Changes a queue group's settings, such as order or max.rate. null resets a setting. */
  async alterQueue(
    group: string,
    config: Record<string, string | null>,
    options: AlterOptions = {},
  ): Promise<void> {
    checkOptions.alterQueue(options);
    const { allowDataLoss = false } = options;
    const request = { group, ...changes(config), validateOnly: false, timeoutMs: 0, allowDataLoss };
    await this.guarded((guard) => this.write(calls.alterQueue, { ...request, ...guard }));
  }

  /** Stops deliveries to a queue group. Workers can still ack or nack the jobs they hold. */
  pauseQueue(group: string): Promise<void> {
    return this.alterQueue(group, { paused: 'true' });
  }

  resumeQueue(group: string): Promise<void> {
    return this.alterQueue(group, { paused: null });
  }

  /** Returns every setting of a queue group. */
  async queueConfig(group: string): Promise<Record<string, string>> {
    const { configs } = await this.read(calls.describeQueueConfig, { group });
    return Object.fromEntries(configs.map(({ key, value }) => [key, value]));
  }

  /**
   * Looks up a job by the result of `send`, or by its ID. The broker knows an ID while the job is
   * scheduled, and for dedup.window.ms after that. A lookup can search the whole dead-letter topic,
   * so don't use it to wait for a job.
   */
  findJob(query: JobQuery): Promise<JobStatus> {
    return findJob(this.cluster, query);
  }

  /**
   * Returns the counts of waiting, replayed and discarded dead letters in a partition. `ranges` has
   * the replayed (state 1) and discarded (2) offsets. The others are waiting.
   */
  describeDeadLetters(topic: string, partition: number): Promise<DescribeDeadLettersResponse> {
    return deadLetters.describe(this.cluster, { topic, partition });
  }

  /**
   * Sends a waiting dead letter back to the group in which it failed, exactly once. Resolves
   * to false if it is not waiting. With `again`, it is sent whatever its state.
   */
  async replayDeadLetter(
    topic: string,
    partition: number,
    offset: bigint | number,
    options: { again?: boolean } = {},
  ): Promise<boolean> {
    checkOptions.replayDeadLetter(options);
    const { again = false } = options;
    const at = { topic, partition, offset: toOffset(offset) };
    return deadLetters.replay(this, this.cluster, this.names, at, again);
  }

  /** Makes replays skip a dead letter. Resolves to false if it is not waiting. */
  async discardDeadLetter(
    topic: string,
    partition: number,
    offset: bigint | number,
  ): Promise<boolean> {
    return deadLetters.mark(this.cluster, { topic, partition, offset: toOffset(offset) });
  }

  /** Puts together the items of each broker that leads something, by topic and partition. */
  private askLeaders<Q, Item extends { topicId: string; partition: number }>(
    call: Call<Q, { items: Item[]; coverage?: Coverage }>,
    request: NoInfer<Q>,
    complete = true,
  ): Promise<(Item & { topic: string })[]> {
    let newest: TopicList | undefined;
    return new Rotation(this.cluster).read(async (live) => {
      // A retry may get the topics from another broker. Either one may be cut off from the others.
      const listed = await this.listTopics(complete, live);
      if (!newest || listed.epoch >= newest.epoch) newest = listed;
      const { topics } = newest;
      const names = new Map(topics.map((t) => [t.topicId, t.name]));
      const answers = await Promise.all(
        leadersOf(topics).map(async (node) => {
          const response = await this.ask(call, request, node);
          checkCoverage(topics, node, [response]);
          return response;
        }),
      );
      return answers
        .flatMap(({ items }) => items.map((p) => ({ ...p, topic: names.get(p.topicId) ?? '' })))
        .sort((a, b) => a.topic.localeCompare(b.topic) || a.partition - b.partition);
    });
  }

  /**
   * Resets a group's committed offsets, by partition. The group must have no members unless `force`
   * is set, which removes them first. A queue group must already consume the topic.
   */
  async seekGroup(
    group: string,
    topic: string,
    offsets: Record<number, bigint | number>,
    options: { force?: boolean } = {},
  ): Promise<void> {
    checkOptions.seekGroup(options);
    const { force = false } = options;
    const found = await this.topic(topic);
    const wanted = Object.entries(offsets).map(([number, offset]) => ({
      ...placeIn(found, Number(number)),
      offset: toOffset(offset),
    }));
    if (wanted[0]) await this.checkSeekable(group, wanted[0]);
    // Twice does no harm.
    const fence = await this.retry(() =>
      this.cluster.askCoordinator(calls.fenceGroup, { group, force }),
    );
    for (const place of wanted) {
      const items = [{ ...place, ownerEpoch: fence.epoch, lastEpoch: -1, metadata: '' }];
      const commit = async (live: Connection): Promise<void> => {
        const answer = await live.ask(calls.commitOffset, { group, seek: true, items });
        PulseError.check(answer.items[0]);
      };
      await this.resend(() => this.cluster.withLeader('produce', place, commit));
    }
  }

  /** An offset alone doesn't attach a queue group to a topic, so retention could delete its jobs. */
  private async checkSeekable(group: string, place: Place): Promise<void> {
    const described = await this.describeGroup(group).catch((e: unknown) => {
      if (PulseError.from(e).code !== 'UNKNOWN_GROUP') throw e;
    });
    if (described?.kind !== GroupKind.queue) return;
    // Its own leader is asked first, so that a partition can be reset while another is offline.
    const request = { group, all: true, items: [] };
    const { items } = await this.retry(() =>
      this.cluster.withLeader('produce', place, (live) => live.ask(calls.describeQueue, request)),
    );
    const inTopic = ({ topicId }: QueuePartition): boolean => topicId === place.topicId;
    if (items.some(inTopic) || (await this.describeQueue(group)).some(inTopic)) return;
    throw new PulseError(
      'INVALID_REQUEST',
      `queue group "${group}" does not consume topic "${place.topic}"; add it first with createQueue`,
    );
  }

  /** Deletes a group and its committed offsets. The group must have no members. */
  async deleteGroup(group: string): Promise<void> {
    await this.resend(() => this.cluster.askCoordinator(calls.deleteGroup, { group }));
  }
}
