/** Consumer groups, which divide partitions among their members and store committed offsets. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { setTimeout } from 'node:timers/promises';

import { type Filled, withDefaults } from '../defaults.js';
import { type Code, PulseError } from '../errors.js';
import { type Assignment, Member, timeToClose } from '../member.js';
import { type Cluster, idOf } from '../net/cluster.js';
import type { Abortable, GroupOptions, PartitionCallback } from '../options.js';
import { GroupKind } from '../protocol/join-group.js';
import { calls, codes } from '../protocol/tables.js';
import { ReadAhead } from '../read-ahead.js';
import type { ConsumerRecord, TopicPartition } from '../records/record.js';
import { FaultLog, nameOf, Recovery } from '../recovery.js';
import { Condition, followRedirects, ignore, limited, race, retry } from '../waiting.js';
import { awaitedRetry, type RecordOwner, resumeOffset, type StagedOffset } from './acks.js';
import { Commits } from './commits.js';
import { warnOfMissingStart, warnOfUncommitted, warnOfUnfinished } from './group-warnings.js';
import { HandlerLoop, type Source } from './handler-loop.js';
import { batchHandler, type Handler, type HandlerContext, recordHandler } from './handlers.js';
import { type Handed, ManualLoop } from './manual-loop.js';
import { at, Partition, type Position } from './partition.js';
import { PollLimit } from './poll-limit.js';
import { keyOf, Reading } from './reading.js';

const earlyCommit =
  'messages can be committed before they are processed; use one for await loop, or set commitInterval to false and call commitRecord()';

/** An application whose read has waited this many milliseconds is not about to commit. */
const idleReadMs = 1000;

const movedError = (): PulseError =>
  new PulseError('STALE_EPOCH', "the last message's partition was reassigned");

const blockedError = ({ topic, partition }: TopicPartition): PulseError =>
  new PulseError(
    'INVALID_TRANSACTION_STATE',
    `the offset of topic "${topic}" partition ${partition} was not committed, because a transaction on its records is open or did not commit`,
  );

/**
 * A member of a consumer group. A message counts as processed when its handler returns. In a loop
 * or with `poll`, it does when you ask for the next one.
 *
 * Processed messages are committed periodically, during a rebalance and on close. If a loop exits
 * early, its current message is redelivered unless you committed it.
 */
export class GroupConsumer extends Reading {
  private readonly options: Filled<GroupOptions, 'concurrency' | 'pollInterval' | 'commitInterval'>;
  private warnedLateAck = false;
  private readonly readAhead = new ReadAhead(earlyCommit); // all loops share the current message
  private manualLoop: ManualLoop | undefined; // the last one
  private handlerLoop: HandlerLoop | undefined; // the running one
  private committing: boolean; // until the group is known to commit, the SDK stores no offset
  private readonly member: Member;
  private readonly owner: RecordOwner;
  private readonly commits: Commits;
  private readonly refresher: NodeJS.Timeout;
  private committedAt = 0; // by the application
  private moving = Promise.resolve(); // the last assignment
  private ending: Promise<void> | undefined;
  private finalCommit: Promise<unknown> | undefined; // starts after the close's revoke callback
  private stoppedWaiting = false; // a close no longer waits for the application
  private readonly released: Partition[] = []; // given up by the close, and still committable
  private readonly revokingOnClose = new AsyncLocalStorage<true>(); // set inside that callback

  /** @internal */
  constructor(cluster: Cluster, group: string, topics: string[], options: GroupOptions) {
    super(cluster, group, withDefaults(options, { reset: 'earliest' }));
    this.options = withDefaults(options, {
      concurrency: 1,
      pollInterval: 300_000,
      commitInterval: 1000,
    });
    this.committing = Boolean(this.options.commitInterval) || options.commitStart === true;
    this.commits = new Commits(group);
    this.owner = {
      group,
      ended: this.transactionEnded.bind(this),
      lose: (p) => void this.lose(p),
    };
    this.member = new Member(cluster, { group, kind: GroupKind.stream, topics }, options, {
      apply: (given, signal) => (this.moving = this.apply(given, signal)),
      loseAll: async (failure) => {
        await this.abandon(this.all());
        this.failure ??= failure;
        this.inbox.arrived.notify();
      },
      report: this.throwLater.bind(this),
      renewed: (sessionEnds) => {
        this.sessionEnds = sessionEnds;
        this.inbox.arrived.notify();
      },
      stuck: this.stuck.bind(this),
    });
    this.pollLimit = new PollLimit(this.options.pollInterval, this.member.join.rebalanceTimeoutMs);
    if (this.options.commitInterval) void this.commitOften(this.options.commitInterval);
    this.refresher = setInterval(() => {
      this.refreshMetadata();
    }, cluster.settings.metadataAge).unref();
    cluster.users.add(this);
  }

  private stuck(): string | undefined {
    const { pollInterval } = this.options;
    if (this.handlerLoop) {
      const p = this.handlerLoop.overdue(pollInterval);
      return (
        p &&
        `a handler did not return in time; pollInterval is ${pollInterval} ms (${nameOf(p.place)}, offset ${String(p.processed.offset)})`
      );
    }
    const away = performance.now() - Math.max(this.committedAt, this.turnEnds);
    if (this.waiting || away <= pollInterval) return undefined;
    return `the application did not poll or commit in time; pollInterval is ${pollInterval} ms`;
  }

  /** Looks for new leaders. A partition that waits in a subscription doesn't do that itself. */
  private refreshMetadata(): void {
    for (const name of new Set(this.all().map((p) => p.place.topic)))
      this.cluster.topic(name, true).catch(ignore);
  }

  /** Returns the partitions that a commit has to look at. */
  private toCommit(): Partition[] {
    for (const p of this.uncommitted)
      if (!this.owns(p) || (p.position.offset <= p.committed && !p.acks.blocked))
        this.uncommitted.delete(p);
    return [...this.uncommitted];
  }

  private all(): Partition[] {
    return [...this.partitions.values()];
  }

  private owns(p: Partition): boolean {
    return this.partitions.get(keyOf(p.place)) === p;
  }

  protected override loopLeft(): void {
    const p = this.atHand;
    if (p && p.position !== p.processed) this.rereadUnprocessed(p);
    super.loopLeft();
  }

  private rereadUnprocessed(p: Partition): void {
    this.fetcher.stop(p);
    p.move(p.processed);
    this.fetcher.start(p);
  }

  protected override endMember(error: PulseError): void {
    this.member.fail(error);
  }

  private async apply(given: Assignment, signal: AbortSignal): Promise<void> {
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
    await this.call(this.options.onAssigned, added);
    for (const p of added) {
      p.held = this.closed || !this.owns(p);
      this.fetcher.start(p);
    }
  }

  /** Waits until the application is done with partitions that are about to move. */
  private async awaitHandover(gone: Partition[], ms: number, signal: AbortSignal): Promise<void> {
    const deadline = performance.now() + ms;
    const inUse = (p: Partition): boolean =>
      ((p === this.atHand || p.busy) && !this.stoppedWaiting) ||
      !!p.acks.open ||
      this.expectsCommit(p);
    const finished = (): boolean => !gone.some(inUse);
    await this.manualLoop?.drain(ms);
    // Nothing notifies of a read that has become idle, so this checks periodically.
    for (let left; !finished() && (left = deadline - performance.now()) > 0;)
      await this.asked.within(Math.min(left, idleReadMs / 10), finished, signal);
  }

  /** Returns whether the application is likely to commit a partition's records soon. */
  private expectsCommit(p: Partition): boolean {
    const { commitInterval, onRevoked } = this.options;
    if (commitInterval || onRevoked || !this.committing || this.stoppedWaiting) return false;
    if (this.waiting && performance.now() - this.waitingSince >= idleReadMs) return false;
    return p.hasUncommitted && !p.acks.blocked && this.owns(p);
  }

  private async giveUp(gone: Partition[], ms: number): Promise<void> {
    const owned = gone.filter((p) => this.owns(p));
    const revoke = (): Promise<void> => this.call(this.options.onRevoked, owned);
    if (this.stoppedWaiting && this.options.onRevoked) await this.revokingOnClose.run(true, revoke);
    else await revoke();
    const given = this.forget(gone);
    const { closed } = this;
    if (closed) for (const p of given) this.released.push(p);
    const { onError } = this.cluster.settings;
    if (this.options.commitInterval) {
      const commits = given.map((p) => retry(() => this.commitOne(p), ms));
      if (closed) this.finalCommit = Promise.allSettled(commits);
      await Promise.all(commits.map((commit) => commit.catch(onError)));
    }
    if (this.committing && !closed) warnOfUncommitted(this.owner.group, given);
  }

  private lose(p: Partition): Promise<void> {
    this.member.noteFenced(p.place, p.ownerEpoch);
    return this.abandon([p]);
  }

  /** Gives up partitions that other members may already own. */
  private abandon(partitions: Partition[]): Promise<void> {
    const lost = this.forget(partitions);
    if (this.committing) warnOfUncommitted(this.owner.group, lost);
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
    const places = about.map(({ place: { topic, partition } }) => ({ topic, partition }));
    try {
      if (places.length) await callback?.(places);
    } catch (e) {
      this.throwLater(e); // the application's own: its loop gets it
    }
  }

  private throwLater(error: unknown): void {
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
    if (found.error.code === codes.STALE_EPOCH.number) this.owner.lose(p); // aborts the signal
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
    if (p.committed >= 0) this.startCommitting();
    else if (this.committing) void this.commitImplied([p]);
  }

  private startCommitting(): void {
    if (this.committing) return;
    this.committing = true;
    void this.commitImplied(this.toCommit());
  }

  /** Commits offsets that cover no new record. If that fails, the next commit tries again. */
  private async commitImplied(partitions: Partition[]): Promise<void> {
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
    return this.options.commitInterval ? p.processed : p.start;
  }

  /** Commits a gap before it is reported, or an application that exits on errors never passes it. */
  protected override async continueAt(p: Partition, offset: bigint): Promise<void> {
    const awaitsManualCommit = !this.options.commitInterval && p.gapStart > resumeOffset(p);
    await super.continueAt(p, offset);
    if (awaitsManualCommit || !this.committing) return;
    // If the commit fails, the gap is reported again after a restart.
    const timeout = this.member.join.rebalanceTimeoutMs / 4;
    await limited(timeout, (signal) => race(this.commitOne(p), signal)).catch(ignore);
  }

  /** @internal */
  belongsTo(cluster: Cluster): boolean {
    return this.cluster === cluster;
  }

  /**
   * Iterates over messages until the consumer is closed or the signal aborts. Code that reads
   * ahead must set `commitInterval` to false and call `commitRecord`.
   */
  override records(options: Abortable = {}): AsyncGenerator<ConsumerRecord, void> {
    if (this.options.commitInterval) return this.readAhead.watch(super.records(options));
    this.manualLoop?.endIfFailed();
    this.manualLoop = new ManualLoop(
      (stop) => super.records({ signal: AbortSignal.any([stop, options.signal ?? stop]) }),
      this.redeliver.bind(this),
      () => this.atHand !== undefined,
    );
    return this.manualLoop.records;
  }

  /**
   * Calls a handler for each message, until the consumer is closed or the signal aborts. Each
   * partition has one call at a time, and up to `concurrency` partitions run at once.
   *
   * A message is processed only when its handler returns. If the handler throws, this waits for
   * the other running calls and rejects with that error, and the message is redelivered. Temporary
   * errors of the consumer are logged, and don't end the loop.
   */
  handle(
    handler: (record: ConsumerRecord, context: HandlerContext) => unknown,
    { signal }: Abortable = {},
  ): Promise<void> {
    return this.runHandler(recordHandler(this.cluster, this.owner.group, handler), signal);
  }

  /**
   * Like `handle`, but each call gets the buffered messages of one partition, up to `batchSize`. By
   * default, batches start small and grow while they fit the `rebalanceTimeout`. If the handler
   * throws, its whole batch is redelivered.
   */
  async handleBatches(
    handler: (records: ConsumerRecord[], context: HandlerContext) => unknown,
    options: Abortable & { batchSize?: number } = {},
  ): Promise<void> {
    withDefaults(options, { batchSize: 1 }); // throws if the size is invalid
    const { batchSize, signal } = options;
    const { cluster, owner, pollLimit } = this;
    await this.runHandler(
      batchHandler(cluster, owner.group, handler, pollLimit, batchSize),
      signal,
    );
  }

  private async runHandler(handler: Handler, signal: AbortSignal | undefined): Promise<void> {
    this.checkRead();
    if (this.loops || this.waiting)
      throw new TypeError(
        'a loop or poll is reading from this consumer; end it before you start a handler',
      );
    this.finishAtHand();
    this.handlerLoop = new HandlerLoop(this.source(), handler, this.options.concurrency, signal);
    try {
      await this.handlerLoop.run();
    } finally {
      this.handlerLoop = undefined;
      this.turnEnds = performance.now(); // the poll interval starts now
    }
  }

  protected override checkRead(): void {
    if (!this.handlerLoop) return;
    throw new TypeError(
      'a handler is reading from this consumer; use concurrency or another consumer',
    );
  }

  private source(): Source {
    return {
      wait: (signal) => this.wait(signal),
      current: () => this.inbox.current,
      take: (p, enough) => {
        this.uncommitted.add(p);
        return this.combine(p, Infinity, enough);
      },
      endedBy: (error) => error === this.failure,
      sessionEnds: () => this.sessionEnds,
      rewind: this.rereadUnprocessed.bind(this),
      release: (last) => {
        const p = this.partitions.get(keyOf(last.place)) ?? last;
        p.busy = last.busy = false;
        this.inbox.schedule(p);
        if (!p.chunks.first) this.fetcher.start(p); // other partitions may have needed its space
        this.asked.notify();
      },
    };
  }

  /** Moves back to a record, but not before the committed offset or the last seek. */
  private redeliver(record: ConsumerRecord): void {
    const p = this.partitions.get(keyOf(record));
    if (!p?.located) return;
    const offset = record.offset > resumeOffset(p) ? record.offset : resumeOffset(p);
    if (offset >= p.position.offset) return;
    this.fetcher.stop(p);
    p.move(at(offset));
    this.fetcher.start(p);
  }

  /** @internal Makes a transaction commit the offset after a record, or throws. */
  claim(record: ConsumerRecord, tx: object): StagedOffset {
    const { topic, partition, offset } = record;
    if (this.manualLoop) this.manualLoop.waits = true; // an abort invalidates a pipe's buffer
    const refusal = (why: string, code: Code = 'INVALID_TRANSACTION_STATE'): PulseError => {
      const where = `offset ${String(offset)} of topic "${topic}" partition ${partition}`;
      return new PulseError(code, `cannot acknowledge ${where}: ${why}`);
    };
    const p = this.partitions.get(keyOf(record));
    if (!p) throw refusal('the consumer does not own the partition', 'STALE_EPOCH');
    const { acks } = p;
    if (offset < acks.floor) throw refusal('the consumer has already committed or skipped it');
    if (offset >= p.position.offset)
      throw refusal('the consumer has moved back, and will deliver the record again');
    if (acks.open && acks.open.tx !== tx) {
      this.needRewind(p, offset);
      throw refusal('another transaction is open on this partition; process its records in order');
    }
    if (acks.unknown !== undefined)
      throw refusal('the outcome of an earlier transaction is unknown; poll again');
    const failed = awaitedRetry(p);
    if (failed !== undefined && offset > failed && (acks.open?.position.offset ?? 0n) <= failed)
      throw refusal('the transaction for an earlier record was aborted; poll again');
    if (this.options.commitInterval && offset < p.processed.offset && !this.warnedLateAck) {
      this.warnedLateAck = true;
      process.emitWarning(
        'a transaction acked a record from an earlier poll, whose offset is also committed automatically; set commitInterval to false to collect several polls',
        { code: 'PULSEMQ_LATE_ACK' },
      );
    }
    const position = p.after(offset);
    this.uncommitted.add(p);
    acks.open ??= { owner: this.owner, partition: p, position, tx };
    if (position.offset > acks.open.position.offset) acks.open.position = position;
    return acks.open;
  }

  /**
   * @internal Makes the next poll rewind every partition that has unprocessed records. An aborted
   * transaction's function may have failed before it acknowledged them. A partition with an open
   * transaction is left to that transaction.
   */
  rewindUnprocessed(): void {
    for (const p of this.all()) {
      const done = this.options.commitInterval ? p.processed.offset : resumeOffset(p);
      // No record has failed, so any of them can be acknowledged.
      if (p.located && !p.acks.blocked && p.gapStart > done) this.needRewind(p, -1n);
    }
    if (this.rewinding.size) this.inbox.arrived.notify();
  }

  private needRewind(p: Partition, offset: bigint): void {
    const failed = awaitedRetry(p);
    if (failed === undefined || offset < failed) p.acks.failed = offset;
    this.rewinding.add(p);
    this.uncommitted.add(p);
  }

  private transactionEnded(staged: StagedOffset, error: PulseError | undefined): void {
    const { partition: p, position } = staged;
    const { offset } = position;
    this.committedAt = performance.now();
    this.asked.notify();
    if (p.acks.open !== staged) return; // the application has called seek
    p.acks.open = undefined;
    if (error) {
      if (error.code === 'OUTCOME_UNKNOWN') p.acks.unknown = offset;
      this.needRewind(p, offset - 1n);
    } else {
      p.acks.floor = offset;
      if (offset > p.committed) p.committed = offset;
      if (offset > p.position.offset) {
        // A loop has exited at the record, which must not be delivered again.
        this.fetcher.stop(p);
        p.move(position);
        this.fetcher.start(p);
      } else if (offset > p.processed.offset) {
        p.processed = offset >= p.gapStart ? p.position : position;
      }
      this.startCommitting();
    }
    if (this.rewinding.size) this.inbox.arrived.notify();
  }

  /**
   * Commits every message returned so far, including the current one, and waits until the commit is
   * durable. It throws INVALID_TRANSACTION_STATE if a transaction on a partition's records is open
   * or has just failed. It also works after a close, but throws STALE_EPOCH if another member has
   * taken over. In a stream, prefer `commitRecord`.
   */
  async commit(): Promise<void> {
    if (this.finalCommit) await this.finalCommit; // it may be storing the same offsets
    const covered = this.manualLoop?.committable() ?? 'all';
    if (covered === 'none') return;
    const handed = covered === 'all' ? undefined : covered;
    this.committing = true;
    // A close calls onRevoked even while the application is working on its last poll.
    const last = handed || this.revokingOnClose.getStore() ? undefined : this.atHand;
    if (last) last.processed = last.position;
    this.committedAt = performance.now();
    const partitions = [...this.toCommit(), ...this.toCommitAfterClose()];
    const blocked = partitions.find((p) => p.acks.blocked)?.place;
    const commits = partitions.map((p) => {
      const limit = handed?.limits.get(keyOf(p.place));
      if (limit === undefined || limit >= p.processed.offset) return this.commitOne(p);
      return followRedirects(() => this.sendCommit(p, at(limit)));
    });
    const moved = handed && this.hasMoved(handed);
    await Promise.allSettled(commits); // the healthy partitions finish before an error is thrown
    await Promise.all(commits);
    if (blocked) throw blockedError(blocked);
    if (moved) throw movedError();
    if (last && !this.owns(last) && last.hasUncommitted) throw movedError();
  }

  /** Returns the partitions of a closed consumer that have records to commit, or throws. */
  private toCommitAfterClose(): Partition[] {
    const left = this.released.filter(
      (p) => p.hasUncommitted && p.processed.offset > resumeOffset(p),
    );
    if (!left.length || !this.options.onRevoked) return left;
    throw new PulseError(
      'STALE_EPOCH',
      'the consumer is closed, and onRevoked may have discarded these messages; commit in onRevoked or before closing',
    );
  }

  /** Returns whether the partition of a sink's current record has gone to another member. */
  private hasMoved({ last }: Handed): boolean {
    if (!last || this.partitions.has(keyOf(last))) return false;
    return !this.released.some((p) => keyOf(p.place) === keyOf(last));
  }

  /**
   * Commits a message and the earlier ones in its partition, and waits until the commit is durable.
   * It throws STALE_EPOCH if the partition was reassigned.
   */
  async commitRecord(record: ConsumerRecord): Promise<void> {
    const p = this.partitions.get(keyOf(record));
    if (!p?.located) throw new PulseError('STALE_EPOCH', "the message's partition was reassigned");
    if (p.acks.blocked) throw blockedError(record);
    this.committedAt = performance.now();
    const next = record.offset + 1n;
    if (next > p.position.offset)
      throw new RangeError(
        `cannot commit offset ${String(record.offset)}: the consumer has moved back, and will deliver the message again`,
      );
    this.committing = true;
    const position = p.after(record.offset);
    await Promise.all([
      followRedirects(() => this.sendCommit(p, position)),
      this.commitImplied(this.toCommit().filter((other) => other !== p)),
    ]);
  }

  private commitOne(p: Partition, via = this.commits): Promise<void> {
    return followRedirects(() => this.sendCommit(p, p.processed, via));
  }

  private async sendCommit(p: Partition, position: Position, via = this.commits): Promise<void> {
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

  private async commitOften(interval: number): Promise<void> {
    // Of these the next assignment tells more.
    const told = new Set<Code>(['STALE_EPOCH', 'UNKNOWN_TOPIC', 'INVALID_PARTITION']);
    const recovery = new Recovery(new FaultLog(), `the commit of group "${this.owner.group}"`);
    const deferrable = new Commits(this.owner.group, true);
    let failedBefore = false;
    while (!this.closed) {
      const commits = this.toCommit().map((p) => this.commitOne(p, deferrable));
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

  /**
   * Waits for the running handlers or a loop's current message, commits the processed messages and
   * leaves the group. Do not await it inside a handler or loop.
   *
   * A static member (see the `instance` option) keeps its
   * partitions until its session times out.
   */
  close(timeout = 30_000): Promise<void> {
    return (this.ending ??= this.end(performance.now() + timeout));
  }

  private async end(deadline: number): Promise<void> {
    const moved = this.moving.catch(ignore);
    clearInterval(this.refresher);
    this.stopReading();
    await this.manualLoop?.drain(deadline - performance.now());
    const unfinished = (): Partition[] =>
      this.atHand && this.loops ? [this.atHand] : (this.handlerLoop?.running ?? []);
    await this.asked.within(deadline - performance.now(), () => !unfinished().length);
    warnOfUnfinished(this.owner.group, unfinished());
    this.handlerLoop?.abandon();
    this.stoppedWaiting = true;
    this.asked.notify();
    const given = moved.then(() => this.giveUp(this.all(), timeToClose(deadline)));
    await limited(timeToClose(deadline), (signal) => race(given, signal)).catch(ignore);
    this.revokingOnClose.disable();
    const { start, commitInterval, commitStart } = this.options;
    if (start === 'latest' && !commitInterval && commitStart !== false)
      warnOfMissingStart(this.owner.group, this.released);
    await this.member.close(deadline);
    this.cluster.users.delete(this);
  }
}
