/** Consumer groups, which divide partitions among their members and store committed offsets. */

import { withDefaults } from '../defaults.js';
import { PulseError } from '../errors.js';
import { checkOptions, rejectGenerator } from '../known-options.js';
import { Member, timeToClose } from '../member.js';
import type { Cluster } from '../net/cluster.js';
import type { Abortable, GroupOptions } from '../options.js';
import { GroupKind } from '../protocol/join-group.js';
import { ReadAhead } from '../read-ahead.js';
import type { ConsumerRecord, TopicPartition } from '../records/record.js';
import { nameOf } from '../recovery.js';
import { followRedirects, ignore, limited, race } from '../waiting.js';
import { resumeOffset, type StagedOffset } from './acks.js';
import { warnOfFailedCommit, warnOfUnfinished } from './group-warnings.js';
import { HandlerLoop, type Source } from './handler-loop.js';
import { batchHandler, type Handler, type HandlerContext, recordHandler } from './handlers.js';
import { HandingOver } from './handover.js';
import { type Handed, ManualLoop } from './manual-loop.js';
import { at, type Partition } from './partition.js';
import { PollLimit } from './poll-limit.js';
import { keyOf } from './reading.js';
import { TransactionOffsets } from './transaction-offsets.js';

const earlyCommit =
  'messages can be committed before they are processed; use one for await loop, or set commitInterval to false and call commitRecord()';

const awaitsCommit = (p: Partition): boolean =>
  p.hasUncommitted && p.processed.offset > resumeOffset(p);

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
export class GroupConsumer extends HandingOver {
  private readonly readAhead = new ReadAhead(earlyCommit); // all loops share the current message
  protected readonly member: Member;
  private readonly transactions: TransactionOffsets;
  private readonly refresher: NodeJS.Timeout;
  private committedAt = 0; // by the application
  private moving = Promise.resolve(); // the last assignment

  /** @internal */
  constructor(cluster: Cluster, group: string, topics: string[], options: GroupOptions) {
    super(cluster, group, options);
    this.transactions = new TransactionOffsets(group, {
      autoCommit: Boolean(this.options.commitInterval),
      fetcher: this.fetcher,
      partitions: this.partitions,
      uncommitted: this.uncommitted,
      rewinding: this.rewinding,
      lose: (p) => void this.lose(p),
      startCommitting: this.startCommitting.bind(this),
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
    if (this.options.commitInterval) void this.commitOften(this.options.commitInterval);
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

  /** @internal */
  belongsTo(cluster: Cluster): boolean {
    return this.cluster === cluster;
  }

  /**
   * Iterates over messages until the consumer is closed or the signal aborts. Code that reads
   * ahead must set `commitInterval` to false and call `commitRecord`.
   */
  override records(options: Abortable = {}): AsyncGenerator<ConsumerRecord, void> {
    checkOptions.records(options);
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
   * partition has one call at a time, and up to `concurrency` partitions run at once. A canceled
   * call that has outlasted `pollInterval` may overlap with later calls.
   *
   * A message is processed only when its handler returns. If the handler throws, this waits for
   * the other running calls and rejects with that error, and the message is redelivered. Temporary
   * errors of the consumer are logged, and don't end the loop.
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
   * default, batches start small and grow to at most 10 seconds of work. If the handler
   * throws, its whole batch is redelivered.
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
      wait: (signal) => this.wait(signal, { yields: false }),
      current: () => this.inbox.current,
      take: (p, most, enough) => {
        this.uncommitted.add(p);
        return this.combine(p, most, enough);
      },
      endedBy: (error) => error === this.failure || error === this.failure?.cause,
      sessionEnds: () => this.sessionEnds,
      rewind: this.rereadUnprocessed.bind(this),
      release: (last) => {
        const p = this.partitions.get(keyOf(last.place)) ?? last;
        p.busy = last.busy = false;
        this.inbox.yieldTurn(p);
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

  /** @internal */
  claim(record: ConsumerRecord, tx: object): StagedOffset {
    if (this.manualLoop) this.manualLoop.waits = true; // an abort invalidates a pipe's buffer
    return this.transactions.claim(record, tx);
  }

  /** @internal */
  rewindUnprocessed(): void {
    this.transactions.rewindUnprocessed();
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
    const left = this.released.filter(awaitsCommit);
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
    warnOfUnfinished(this.groupName, unfinished());
    this.handlerLoop?.abandon();
    this.stoppedWaiting = true;
    this.asked.notify();
    const given = moved.then(() => this.giveUp(this.all(), timeToClose(deadline)));
    await limited(timeToClose(deadline), (signal) => race(given, signal)).catch(ignore);
    this.revokingOnClose.disable();
    if (this.options.commitInterval)
      warnOfFailedCommit(this.groupName, [...this.released, ...this.all()].filter(awaitsCommit));
    this.pollLimit.closed(this.groupName);
    await this.member.close(deadline);
    this.cluster.users.delete(this);
  }
}
