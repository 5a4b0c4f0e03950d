/** Consumer groups, which divide partitions among their members and store committed offsets. */

import { withDefaults } from '../defaults.js';
import { PulseError } from '../errors.js';
import { checkOptions, rejectGenerator } from '../known-options.js';
import { Member, timeToClose } from '../member.js';
import type { Cluster } from '../net/cluster.js';
import type { Abortable, GroupOptions } from '../options.js';
import { GroupKind } from '../protocol/join-group.js';
import type { ConsumerRecord, TopicPartition } from '../records/record.js';
import { nameOf } from '../recovery.js';
import { advice, unfinishedError } from '../unfinished.js';
import { followRedirects, ignore, limited, race } from '../waiting.js';
import type { StagedOffset } from './acks.js';
import { usualCommitInterval } from './committing.js';
import { warnOfFailedCommit, warnOfUnfinished } from './group-warnings.js';
import { HandlerLoop, type Source } from './handler-loop.js';
import { batchHandler, type Handler, type HandlerContext, recordHandler } from './handlers.js';
import { HandingOver } from './handover.js';
import { at, type Partition, type Position } from './partition.js';
import { PollLimit } from './poll-limit.js';
import { keyOf } from './reading.js';
import { TransactionOffsets } from './transaction-offsets.js';

const movedError = (): PulseError =>
  new PulseError('STALE_EPOCH', "the last message's partition was reassigned");

const blockedError = ({ topic, partition }: TopicPartition): PulseError =>
  new PulseError(
    'INVALID_TRANSACTION_STATE',
    `the offset of topic "${topic}" partition ${partition} was not committed, because a transaction on its records is open or did not commit`,
  );

/**
 * A member of a consumer group. A message is finished when its handler succeeds, or when you pass it
 * to `ack`. Finished messages are committed periodically, during a rebalance and on close.
 *
 * A loop or `poll` throws UNFINISHED if you haven't acked the previous read, whose messages are then
 * redelivered. To ack later, set `commitInterval` to false. If a loop exits early, its current
 * message is redelivered unless you have acked it. After repeated UNFINISHED errors without an ack,
 * reads back off for up to a second.
 *
 * To read only live messages, `seek` to the offsets from `admin.offsets(topic, 'latest')` in
 * `onAssigned`.
 */
export class GroupConsumer extends HandingOver {
  protected override readonly pollLimit: PollLimit;
  protected readonly member: Member;
  private readonly transactions: TransactionOffsets;
  private readonly refresher: NodeJS.Timeout;
  private committedAt = 0; // by the application
  private moving = Promise.resolve(); // the last assignment

  /** @internal */
  constructor(cluster: Cluster, group: string, topics: string[], options: GroupOptions) {
    super(cluster, group, options);
    this.transactions = new TransactionOffsets(group, {
      fetcher: this.fetcher,
      partitions: this.partitions,
      uncommitted: this.uncommitted,
      rewinding: this.rewinding,
      lose: (p) => void this.lose(p),
      startCommitting: this.startCommitting.bind(this),
      finished: this.streak.reset.bind(this.streak),
      awaitEarlierCalls: this.awaitEarlierCalls.bind(this),
      transactionEnded: () => {
        this.committedAt = performance.now();
        this.asked.notify();
      },
    });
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
    void this.commitOften(this.options.commitInterval || usualCommitInterval);
    this.refresher = setInterval(() => {
      this.refreshMetadata();
    }, cluster.settings.metadataAge).unref();
    cluster.users.add(this);
  }

  private stuck(): string | undefined {
    const { pollInterval } = this.options;
    if (this.handlerLoop) {
      this.handlerLoop.detachHung(pollInterval, this.groupName);
      const p = this.handlerLoop.overdue(pollInterval);
      return (
        p &&
        `a handler did not return in time; pollInterval is ${pollInterval} ms (${nameOf(p.place)}, offset ${String(p.firstOpen.offset)})`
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

  protected override endMember(error: PulseError): void {
    this.member.fail(error);
  }

  /** @internal */
  belongsTo(cluster: Cluster): boolean {
    return this.cluster === cluster;
  }

  /**
   * Calls a handler for each message, until the consumer is closed or the signal aborts. Each
   * partition has one call at a time, and up to `concurrency` partitions run at once. A canceled
   * call that has outlasted `pollInterval` may overlap with later calls.
   *
   * A message is finished when its handler has returned and its sends are stored. If the handler
   * throws, or a send fails whose error it hasn't caught before it returned, this waits for the other
   * running calls and rejects with that error. The message is redelivered. Temporary errors of the
   * consumer and deleted topics are logged, and don't end the loop.
   */
  async handle(
    handler: (record: ConsumerRecord, context: HandlerContext) => unknown,
    options: Abortable = {},
  ): Promise<void> {
    rejectGenerator(handler);
    checkOptions.handle(options);
    await this.runHandler(recordHandler(this.cluster, this.groupName, handler), options.signal);
  }

  /**
   * Like `handle`, but each call gets the buffered messages of one partition, up to `batchSize`. By
   * default, batches start with 100 messages and grow to 8,192 messages, about 1 MiB or 10 seconds of
   * work. A batch never waits for more. If the handler throws, its whole batch is redelivered.
   */
  async handleBatches(
    handler: (records: ConsumerRecord[], context: HandlerContext) => unknown,
    options: Abortable & { batchSize?: number } = {},
  ): Promise<void> {
    rejectGenerator(handler);
    checkOptions.handleBatches(options);
    withDefaults(options, { batchSize: 1 }); // throws if the size is invalid
    const { batchSize, signal } = options;
    const { cluster, groupName, pollLimit } = this;
    await this.runHandler(batchHandler(cluster, groupName, handler, pollLimit, batchSize), signal);
  }

  private async runHandler(handler: Handler, signal: AbortSignal | undefined): Promise<void> {
    this.checkRead();
    if (this.loops || this.waiting)
      throw new TypeError(
        'a loop or poll is reading from this consumer; end it before you start a handler',
      );
    this.giveBackLeft();
    const [unacked] = this.closed ? [] : this.withOpen();
    if (unacked) throw this.failUnacked(unacked, advice.handler);
    if (!this.closed) this.beginRead();
    this.handlerLoop = new HandlerLoop(this.source(), handler, this.options.concurrency, signal);
    try {
      await this.handlerLoop.run();
    } finally {
      this.handlerLoop = undefined;
      this.giveBack(this.withOpen()); // of abandoned calls, and of those whose sends have failed
      for (const p of this.all()) p.releaseCalls();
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
      wait: (signal) => this.wait(signal, { yields: false }),
      current: () => this.inbox.current,
      take: this.combine.bind(this),
      endedBy: (error) => error === this.failure || error === this.failure?.cause,
      sessionEnds: () => this.sessionEnds,
      owns: this.owns.bind(this),
      finish: this.finishCall.bind(this),
      sendsEnded: () => {
        this.asked.notify();
      },
      rewind: this.rereadFrom.bind(this),
      release: (last) => {
        const p = this.partitions.get(keyOf(last.place)) ?? last;
        p.busy = last.busy = false;
        this.inbox.yieldTurn(p);
        if (!p.chunks.first) this.fetcher.start(p); // other partitions may have needed its space
        this.asked.notify();
      },
    };
  }

  /** @internal */
  claim(record: ConsumerRecord, tx: object): StagedOffset {
    return this.transactions.claim(record, tx);
  }

  /** @internal */
  rewindOpen(): void {
    this.transactions.rewindOpen();
  }

  /**
   * Acks the whole last poll or the loop's current message, commits all finished messages, and
   * waits until the commit is durable. In a handler or in `onRevoked`, it acks nothing. In a stream,
   * the last read is not the sink's message, so use `ack` or `commitRecord` there.
   *
   * While a handler runs, it first waits for the sends of the calls that have returned.
   *
   * It throws UNFINISHED if a message of an earlier read or of an exited loop is not acked, and
   * INVALID_TRANSACTION_STATE if a transaction on a partition's records is open or has just failed.
   * It also works after a close, but throws STALE_EPOCH if another member has taken over, or if
   * `onRevoked` is set. After STALE_EPOCH or a `temporary` error, you can keep polling.
   */
  async commit(): Promise<void> {
    const left = this.giveBackLeft();
    if (this.handlerLoop?.hasSends) await this.awaitReturnedCalls();
    const last = this.lastRead;
    const unacked = this.handlerLoop
      ? undefined
      : this.withOpen().find((p) => p !== last?.p || p.open.hasBelow(last.base));
    if (unacked) throw this.failUnacked(unacked, advice.commit);
    // The application may still be working on its last read while onRevoked runs.
    const covered = this.revoking.getStore() ? undefined : last;
    if (covered) this.finish(covered.p, covered.base, covered.next);
    this.committing = true;
    this.committedAt = performance.now();
    const moved = covered && !this.owns(covered.p);
    if (this.finalCommit && (moved || this.closed)) await this.finalCommit; // it may store the same offsets
    const partitions = [...this.toCommit(), ...this.toCommitAfterClose()];
    const blocked = partitions.find((p) => p.acks.blocked)?.place;
    const commits = partitions.map((p) => this.commitOne(p));
    await Promise.allSettled(commits); // the healthy partitions finish before an error is thrown
    await Promise.all(commits);
    if (blocked) throw blockedError(blocked);
    if (left && !this.revoking.getStore())
      throw unfinishedError(left.p.place, left.base, advice.left);
    if (covered && !this.owns(covered.p) && covered.p.committed < covered.next) throw movedError();
  }

  /** Returns the partitions of a closed consumer that have records to commit, or throws. */
  private toCommitAfterClose(): Partition[] {
    const left = [...this.released.values()].filter((p) => p.awaitsCommitOf(p.firstOpen));
    if (!left.length || !this.options.onRevoked) return left;
    throw new PulseError(
      'STALE_EPOCH',
      'the consumer is closed, and onRevoked may have discarded these messages; commit in onRevoked or before closing',
    );
  }

  /**
   * Acks a message, commits its partition, and waits until the commit is durable. It throws
   * UNFINISHED if an earlier message of the partition is not acked, and STALE_EPOCH if the
   * partition was reassigned.
   */
  async commitRecord(record: ConsumerRecord): Promise<void> {
    const { offset } = record;
    const p = this.partitionOf(record);
    if (p?.sending.first) await this.awaitEarlierCalls(p, offset);
    if (!p?.located || p !== this.partitionOf(record))
      throw new PulseError('STALE_EPOCH', "the message's partition was reassigned");
    if (p.acks.blocked) throw blockedError(record);
    if (p.open.hasBelow(offset)) throw this.failUnacked(p, advice.commit);
    if (offset >= p.position.offset || p.hasReplaced(record))
      throw unfinishedError(record, offset, advice.rewind);
    this.finish(p, offset, offset + 1n);
    this.committedAt = performance.now();
    if (!this.owns(p)) {
      await this.finalCommit;
      if (!this.toCommitAfterClose().includes(p)) return;
    }
    // A handler may still be collecting the later messages.
    const next = at(offset + 1n, record.leaderEpoch);
    const position = (): Position => (p.collected.positionFrom(next.offset) ? next : p.firstOpen);
    await Promise.all([
      followRedirects(() => this.sendCommit(p, position())),
      this.commitImplied(this.toCommit().filter((other) => other !== p)),
    ]);
  }

  /**
   * Waits for the running handlers or a loop's current message, commits the finished messages and
   * leaves the group. Do not await it inside a handler, or in a loop before the ack.
   *
   * A static member (see the `instance` option) keeps its
   * partitions until its session times out.
   */
  close(timeout = 30_000): Promise<void> {
    return (this.ending ??= this.end(performance.now() + timeout));
  }

  /** Returns the partition of a loop's current message, unless that is finished. */
  private inLoop(): Partition[] {
    const last = this.lastRead;
    if (last?.by !== 'loop') return [];
    const { p, base } = last;
    return p.acks.open || (p.awaitsAck && p.open.find(base)) ? [p] : [];
  }

  private async end(deadline: number): Promise<void> {
    const moved = this.moving.catch(ignore);
    clearInterval(this.refresher);
    this.stopReading();
    const finished = (): boolean => !this.handlerLoop?.hasCalls && !this.inLoop().length;
    await this.asked.within(deadline - performance.now(), finished);
    warnOfUnfinished(this.groupName, this.handlerLoop?.unfinished ?? this.inLoop());
    this.handlerLoop?.abandon();
    this.stoppedWaiting = true;
    this.asked.notify();
    const given = moved.then(() => this.giveUp(this.all(), timeToClose(deadline)));
    await limited(timeToClose(deadline), (signal) => race(given, signal)).catch(ignore);
    const uncommitted = [...this.released.values(), ...this.all()].filter((p) =>
      p.awaitsCommitOf(p.firstUnacked()),
    );
    warnOfFailedCommit(this.groupName, uncommitted);
    await this.member.close(deadline);
    this.cluster.users.delete(this);
  }
}
