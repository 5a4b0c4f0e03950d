/** Fetching and committing a group's offsets. */

import { setTimeout } from 'node:timers/promises';

import { type Filled, withDefaults } from '../defaults.js';
import { type Code, PulseError } from '../errors.js';
import type { Member } from '../member.js';
import { type Cluster, topicGone } from '../net/cluster.js';
import type { GroupOptions } from '../options.js';
import { calls, codes } from '../protocol/tables.js';
import { FaultLog, Recovery } from '../recovery.js';
import { followRedirects, ignore, limited, race, retry } from '../waiting.js';
import { Commits } from './commits.js';
import { at, type Partition, type Position } from './partition.js';
import { keyOf, Reading } from './reading.js';

/** The milliseconds between commits, by default and in manual mode. */
export const usualCommitInterval = 1000;

/** Reads from a group's committed offsets, and commits the finished messages. */
export abstract class Committing extends Reading {
  protected abstract readonly member: Member;
  protected readonly options: Filled<
    GroupOptions,
    'concurrency' | 'pollInterval' | 'commitInterval' | 'commitStart'
  >;
  protected committing: boolean; // false in manual mode, until the group has finished a message
  private readonly commits: Commits;

  protected constructor(
    cluster: Cluster,
    protected readonly groupName: string,
    options: GroupOptions,
  ) {
    super(cluster, groupName, withDefaults(options, { reset: 'earliest' }));
    this.options = withDefaults(options, {
      concurrency: 1,
      pollInterval: 300_000,
      commitInterval: usualCommitInterval,
      commitStart: true,
    });
    this.committing = Boolean(this.options.commitInterval);
    this.commits = new Commits(groupName);
  }

  /** Gives up a partition that the broker has reassigned. */
  protected abstract lose(p: Partition): Promise<void>;

  protected all(): Partition[] {
    return [...this.partitions.values()];
  }

  protected owns(p: Partition): boolean {
    return this.partitions.get(keyOf(p.place)) === p;
  }

  /** Returns the partitions that a commit has to look at. */
  protected toCommit(): Partition[] {
    for (const p of this.uncommitted)
      if (!this.owns(p) || (p.position.offset <= p.committed && !p.acks.blocked && !p.open.first))
        this.uncommitted.delete(p);
    return [...this.uncommitted];
  }

  protected throwLater(error: unknown): void {
    this.errors.push(error);
    this.inbox.arrived.notify();
  }

  /** Learns how far a partition was read, which ends the right of its former owner. */
  protected override async locate(p: Partition, signal: AbortSignal): Promise<void> {
    const items = [{ ...p.place, ownerEpoch: p.ownerEpoch }];
    const request = { group: this.member.join.group, all: false, items };
    const found = await this.cluster.withLeader('consume', p.place, async (live) => {
      const answer = await live.ask(calls.fetchOffsets, request);
      return PulseError.check(answer.items[0], 'OFFSET_OUT_OF_RANGE', 'STALE_EPOCH');
    });
    const isNew = this.member.known.isNew(p.place);
    signal.throwIfAborted();
    if (found.error.code === codes.STALE_EPOCH.number) void this.lose(p); // aborts the signal
    signal.throwIfAborted();
    p.committed = found.committed;
    if (p.position.offset < 0) p.move(at(found.committed, found.lastEpoch)); // else it was sought
    const starting = p.position.offset < 0;
    if (p.position.offset < 0 && isNew) p.move(at(found.logStartOffset), true);
    const { acks } = p;
    if (acks.unknown !== undefined) {
      if (found.committed >= acks.unknown) acks.floor = acks.unknown;
      p.rewind();
    }
    await super.locate(p, signal);
    if (p.acks.floor < 0) p.acks.floor = p.position.offset;
    this.uncommitted.add(p);
    if (starting) p.start = p.position;
    if (p.committed >= 0) {
      if (!this.storesStart) this.startCommitting(); // otherwise the SDK may have stored the offset
    } else if (this.storesStart && !this.options.commitInterval) {
      void this.storeStart(p);
    } else if (this.committing) {
      void this.commitImplied([p]);
    }
  }

  /** Whether a start is stored without a commit. The earliest one skips nothing, so it isn't. */
  protected get storesStart(): boolean {
    return this.options.commitStart && this.fetcher.options.start !== 'earliest';
  }

  /** Keeps trying while the member has the partition, because manual mode may commit nothing else. */
  private async storeStart(p: Partition): Promise<void> {
    const attempt = async (): Promise<void> => {
      if (this.owns(p)) await this.sendCommit(p, p.start);
    };
    try {
      await retry(attempt, Infinity);
    } catch (e) {
      if (this.owns(p) && !topicGone(PulseError.from(e))) this.throwLater(e);
    }
  }

  protected startCommitting(): void {
    if (this.committing) return;
    this.committing = true;
    void this.commitImplied(this.toCommit());
  }

  /** Commits offsets that cover no new record. If that fails, the next commit tries again. */
  protected async commitImplied(partitions: Partition[]): Promise<void> {
    const commits = partitions.flatMap((p) => {
      const position = this.impliedPosition(p);
      return position ? [followRedirects(() => this.sendCommit(p, position))] : [];
    });
    await Promise.allSettled(commits);
  }

  private impliedPosition(p: Partition): Position | undefined {
    const done = p.committed < 0 ? p.start.offset : p.committed;
    if (done >= p.gapStart && p.position.offset > done) return p.position;
    if (p.committed >= 0 || this.options.start !== 'latest') return undefined;
    // Without an offset, the next owner would start at a later "latest".
    return p.firstUnacked();
  }

  /** Commits a gap before it is reported, or an application that exits on errors never passes it. */
  protected override async continueAt(p: Partition, offset: bigint): Promise<void> {
    await super.continueAt(p, offset);
    if (p.open.first || !(this.committing || this.storesStart)) return;
    // If the commit fails, the gap is reported again after a restart.
    const timeout = this.member.join.rebalanceTimeoutMs / 4;
    await limited(timeout, (signal) => race(this.commitAcked(p), signal)).catch(ignore);
  }

  protected commitOne(p: Partition): Promise<void> {
    return followRedirects(() => this.sendCommit(p, p.firstOpen));
  }

  /** Makes a commit that the application has not asked for. */
  protected commitAcked(p: Partition, via = this.commits): Promise<void> {
    return followRedirects(() => this.sendCommit(p, p.firstUnacked(), via));
  }

  protected async sendCommit(p: Partition, position: Position, via = this.commits): Promise<void> {
    const { offset, epoch: lastEpoch } = position;
    if (!p.located || offset <= p.committed || p.acks.blocked) return;
    const commit = { ...p.place, ownerEpoch: p.ownerEpoch, offset, lastEpoch, metadata: '' };
    await this.cluster.failIfDown('consume', p.place); // waiting would delay the others
    await this.cluster.withLeader('consume', p.place, async (live) => {
      const item = await via.send(live, commit);
      if (item?.error.code === codes.STALE_EPOCH.number) await this.lose(p);
      // One below the earliest offset counts as committed: nothing is left before it.
      if (offset >= (item?.error.offsets?.earliest ?? 0n)) PulseError.check(item);
    });
    if (offset > p.committed) p.committed = offset;
    this.asked.notify();
  }

  protected async commitOften(interval: number): Promise<void> {
    // Of these the next assignment tells more.
    const told = new Set<Code>(['STALE_EPOCH', 'UNKNOWN_TOPIC', 'INVALID_PARTITION']);
    const recovery = new Recovery(new FaultLog(), `the commit of group "${this.groupName}"`);
    const deferrable = new Commits(this.groupName, true);
    let failedBefore = false;
    while (!this.closed) {
      const commits = this.committing
        ? this.toCommit().map((p) => this.commitAcked(p, deferrable))
        : [];
      const results = await Promise.allSettled(commits);
      const errors = results.flatMap((r) => ('reason' in r ? [PulseError.from(r.reason)] : []));
      if (!errors.length) recovery.worked();
      for (const e of errors) {
        if (e.temporary && failedBefore) recovery.retrying(e);
        if (!this.cluster.retries(e) && !told.has(e.code)) this.throwLater(e);
        told.add(e.code);
      }
      failedBefore = errors.length > 0;
      await setTimeout(interval, undefined, { ref: false });
    }
  }
}
