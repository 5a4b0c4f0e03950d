/** Taking and giving up a group's partitions: "Handovers" in docs/protocol/behaviour.md. */

import { AsyncLocalStorage } from 'node:async_hooks';

import { PulseError } from '../errors.js';
import type { Assignment } from '../member.js';
import { idOf } from '../net/cluster.js';
import type { PartitionCallback } from '../options.js';
import type { TopicPartition } from '../records/record.js';
import { textOf } from '../thrown.js';
import { Condition, retry } from '../waiting.js';
import { Acking } from './acking.js';
import { warnOfUncommitted } from './group-warnings.js';
import { Partition } from './partition.js';
import { keyOf } from './reading.js';

const placesOf = (partitions: Partition[]): TopicPartition[] =>
  partitions.map(({ place: { topic, partition } }) => ({ topic, partition }));

/** Applies a group's assignments, and waits for the application before a partition moves. */
export abstract class HandingOver extends Acking {
  protected ending: Promise<void> | undefined;
  protected finalCommit: Promise<unknown> | undefined; // of the last partitions that were given up
  protected stoppedWaiting = false; // a close no longer waits for the application
  /** @internal Set inside the revoke callback. */
  protected readonly revoking = new AsyncLocalStorage<true>();

  protected async apply(given: Assignment, signal: AbortSignal): Promise<void> {
    const { rebalanceTimeoutMs } = this.member.join;
    const gone = this.all().filter((p) => given.get(idOf(p.place))?.ownerEpoch !== p.ownerEpoch);
    if (this.ending) await new Condition().wait(signal); // nothing moves before the last commit
    this.hold(gone);
    if (gone.length) await this.awaitHandover(gone, rebalanceTimeoutMs * 0.75, signal);
    await this.giveUp(gone, rebalanceTimeoutMs * 0.2);
    signal.throwIfAborted();
    const places = [...given.values()].filter(
      (p) => !this.closed && !this.partitions.has(keyOf(p)),
    );
    const added = places.map((place) => new Partition(place, place.ownerEpoch));
    this.hold(added);
    for (const p of added) this.partitions.set(keyOf(p.place), p);
    try {
      if (added.length) await this.options.onAssigned?.(placesOf(added));
    } catch (e) {
      this.failAssignment(e);
      return;
    }
    for (const p of added) {
      p.held = this.closed || !this.owns(p);
      this.fetcher.start(p);
    }
  }

  /** Ends the consumer, because the callback may not have sought or prepared its partitions. */
  private failAssignment(error: unknown): void {
    const ended = new PulseError('CLOSED', `onAssigned threw ${textOf(error)}`, error);
    if (this.closed) {
      this.cluster.settings.onError(ended); // no read is left to fail, and the close still commits
      return;
    }
    this.failure ??= ended;
    this.throwLater(error);
    this.member.fail(ended);
  }

  /** Waits until the application is done with partitions that are about to move. */
  private async awaitHandover(gone: Partition[], ms: number, signal: AbortSignal): Promise<void> {
    const inUse = (p: Partition): boolean =>
      !!p.acks.open || (!this.stoppedWaiting && this.owns(p) && this.isInUse(p));
    await this.asked.within(ms, () => !gone.some(inUse), signal);
  }

  private isInUse(p: Partition): boolean {
    // A regained partition is also busy while it waits for a canceled call, which doesn't count.
    if (this.handlerLoop)
      return !!p.sending.first || (p.busy && this.handlerLoop.running.includes(p));
    if (!p.awaitsAck) return false;
    const last = this.lastRead?.p === p ? this.lastRead : undefined;
    // The callback can write and ack the messages of earlier reads.
    if (!this.options.commitInterval && this.options.onRevoked)
      return !!last && last.by !== 'left' && !!p.open.positionFrom(last.base);
    return last?.by !== 'left' || p.open.hasBelow(last.base);
  }

  protected async giveUp(gone: Partition[], ms: number): Promise<void> {
    const owned = gone.filter((p) => this.owns(p));
    await this.revoking.run(true, () => this.call(this.options.onRevoked, owned));
    const given = this.forget(gone);
    const { closed } = this;
    if (closed) for (const p of given) this.released.set(keyOf(p.place), p);
    const { onError } = this.cluster.settings;
    if (this.committing) {
      const commits = given.map((p) => retry(() => this.commitAcked(p), ms));
      if (commits.length) this.finalCommit = Promise.allSettled(commits);
      await Promise.all(commits.map((commit) => commit.catch(onError)));
    } else if (this.storesStart) {
      const unstored = given.filter((p) => p.committed < 0);
      const commits = unstored.map((p) => retry(() => this.sendCommit(p, p.start), ms));
      await Promise.all(commits.map((commit) => commit.catch(onError)));
    }
    if (!closed) warnOfUncommitted(this.groupName, given);
  }

  protected lose(p: Partition): Promise<void> {
    this.member.noteFenced(p.place, p.ownerEpoch);
    return this.abandon([p]);
  }

  /** Gives up partitions that other members may already own. */
  protected abandon(partitions: Partition[]): Promise<void> {
    const lost = this.forget(partitions);
    warnOfUncommitted(this.groupName, lost);
    return this.call(this.options.onLost, lost);
  }

  private forget(partitions: Partition[]): Partition[] {
    this.hold(partitions);
    for (const p of partitions) {
      this.uncommitted.delete(p);
      if (this.owns(p)) this.handlerLoop?.cancel(p);
    }
    return partitions.filter((p) => this.owns(p) && this.partitions.delete(keyOf(p.place)));
  }

  private async call(callback: PartitionCallback | undefined, about: Partition[]): Promise<void> {
    try {
      if (about.length) await callback?.(placesOf(about));
    } catch (e) {
      this.throwLater(e); // the application's own: its loop gets it
    }
  }
}
