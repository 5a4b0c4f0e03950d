/** Learning of new leaders from other brokers: "A silent leader" in docs/protocol/behaviour.md. */

import { setTimeout } from 'node:timers/promises';

import { PulseError } from '../errors.js';
import {
  type MetadataRequest,
  type MetadataResponse,
  TopicSelection,
} from '../protocol/metadata.js';
import { limited, race } from '../waiting.js';
import type { Cluster } from './cluster.js';
import type { Connection } from './connection.js';

/** The least time between a watch's requests, unless a response has news. */
const intervalMs = 250;
/** Limits connecting and waiting. The broker waits for up to a second of it. */
const timeoutMs = 2000;
/** How long a broker that is no longer needed may take to show that it is alive. */
const pingWaitMs = 1500;
/** How long a watch pauses after a broker has rejected the credentials. */
const rejectedPauseMs = 30_000;

interface Watch {
  node: number; // 0 until it has started
  live?: Connection | undefined; // set if its last attempt succeeded
  epoch: bigint; // the broker's, in that attempt
}

/** Keeps a METADATA request waiting at two brokers. If one of them fails, the other reports it. */
export class LeaderWatches {
  private readonly watches: Watch[] = [
    { node: 0, epoch: 0n },
    { node: 0, epoch: 0n },
  ];
  private readAt = 0n; // no cached topic is from an earlier metadata epoch

  constructor(private readonly cluster: Cluster) {}

  start(): void {
    for (const watch of this.watches) void this.run(watch);
  }

  /** Notes the metadata epoch of a topic that has been cached. */
  stored(epoch: bigint): void {
    if (epoch < this.readAt) this.readAt = epoch;
  }

  /** Returns the connection whose broker has reported the newest metadata, or else the first one. */
  choose(open: Connection[]): Connection | undefined {
    const working = this.watches.filter(({ live }) => live && !live.failure);
    for (const { node } of working.sort((a, b) => Number(b.epoch - a.epoch))) {
      const live = open.find(({ hello }) => hello.nodeId === node);
      if (live) return live;
    }
    return open[0];
  }

  /** Pauses first, so that a short-lived client opens no connection for a watch. */
  private async run(watch: Watch): Promise<void> {
    for (let next = performance.now() + intervalMs; ;) {
      await setTimeout(Math.max(next - performance.now(), 0), undefined, { ref: false });
      if (this.cluster.dialer.closed) return;
      next = performance.now() + intervalMs;
      if (this.cluster.brokers.size < 2) continue;
      if (!watch.live) this.move(watch);
      try {
        if (await this.awaitNews(watch)) next = 0;
      } catch (e) {
        watch.live = undefined;
        if (PulseError.from(e).code === 'UNAUTHENTICATED') next += rejectedPauseMs;
      }
    }
  }

  /** Moves a watch to a random broker that no watch has. A new watch prefers a connected one. */
  private move(watch: Watch): void {
    const isFree = (node: number): boolean => this.watches.every((other) => other.node !== node);
    const free = [...this.cluster.brokers.keys()].filter(isFree);
    const connected = watch.node ? undefined : free.find((node) => this.connectionTo(node));
    watch.node = connected ?? free[Math.floor(Math.random() * free.length)] ?? watch.node;
  }

  private connectionTo(node: number): Connection | undefined {
    return this.cluster.dialer.connections('produce').find(({ hello }) => hello.nodeId === node);
  }

  private async connect(node: number): Promise<Connection> {
    const { brokers, dialer } = this.cluster;
    const address = brokers.get(node);
    if (!address) throw new PulseError('UNREACHABLE', `node ${node} is unknown`);
    const live =
      this.connectionTo(node) ?? (await dialer.connect('produce', address, { background: true }));
    // Otherwise both watches could stay at the same broker.
    if (live.hello.nodeId !== node)
      throw new PulseError('UNREACHABLE', `found node ${live.hello.nodeId} instead of ${node}`);
    return live;
  }

  /** Waits for one response. If it has news, this follows the new leaders and returns true. */
  private async awaitNews(watch: Watch): Promise<boolean> {
    const { live, watchEpoch, response } = await limited(timeoutMs, async (signal) => {
      const live = await race(this.connect(watch.node), signal);
      const watchEpoch = this.readAt;
      return { live, watchEpoch, response: await this.ask(live, { watchEpoch }, signal) };
    });
    watch.live = live;
    watch.epoch = response.metadataEpoch;
    const news = !response.sameLeaders && watch.epoch > watchEpoch;
    if (news) await limited(timeoutMs, (signal) => this.readTopics(live, watch.epoch, signal));
    this.checkOthers(watch.node, response.silentNodes ?? [], news);
    return news;
  }

  /** A broker without news may itself be cut off, so a PING must confirm its silent nodes. */
  private checkOthers(watched: number, silentNodes: number[], news: boolean): void {
    for (const live of this.cluster.dialer.connections()) {
      const node = live.hello.nodeId;
      if (node !== watched && (news || silentNodes.includes(node)))
        this.leaveIfSilent(live, news ? silentNodes : []);
    }
  }

  /** Refreshes the cached topics that are older than an epoch, from a broker that has reached it. */
  private async readTopics(live: Connection, epoch: bigint, signal: AbortSignal): Promise<void> {
    const { topics } = this.cluster;
    const ids = [...topics.values()].filter((t) => t.epoch < epoch).map((t) => t.topicId);
    if (epoch > this.readAt) this.readAt = epoch; // first, because a lookup may lower it meanwhile
    if (!ids.length) return;
    try {
      let cursor: Uint8Array = new Uint8Array();
      do {
        const page = await this.ask(live, { ids, cursor }, signal);
        for (const topic of page.topics) {
          const old = topic.error.code ? undefined : topics.get(topic.name);
          if (old && old.epoch <= page.metadataEpoch) this.cluster.store(topic, page.metadataEpoch);
        }
        cursor = page.cursor;
      } while (cursor.length);
    } catch (e) {
      this.readAt = 0n;
      throw e;
    }
  }

  /** Selects topics by ID, because a name could create a deleted topic again. */
  private async ask(
    live: Connection,
    request: Partial<MetadataRequest>,
    signal: AbortSignal,
  ): Promise<MetadataResponse> {
    const response = this.cluster.metadata({ selection: TopicSelection.ids, ...request }, live);
    try {
      return await race(response, signal);
    } finally {
      if (signal.aborted) this.leaveIfSilent(live);
    }
  }

  /**
   * Closes a connection to a silent broker, so that its requests go to the new leaders. It stays
   * open while the broker leads a replicated partition, because the cluster decides when that fails.
   */
  private leaveIfSilent(live: Connection, silentNodes: number[] = []): void {
    const node = live.hello.nodeId;
    const topics = [...this.cluster.topics.values()];
    const led = topics.flatMap(({ partitions }) => partitions.filter((p) => p.leader === node));
    if (silentNodes.includes(node) && !led.length) live.giveUp();
    else if (led.every((p) => p.replicas.length < 2)) live.giveUpUnlessHeard(pingWaitMs);
  }
}
