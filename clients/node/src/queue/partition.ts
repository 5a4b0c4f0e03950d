/** Being leased the records of a partition: "Queue groups" in docs/protocol/behaviour.md. */

import { type Code, PartitionError, PulseError } from '../errors.js';
import { idOf, type Place } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import type { Start } from '../options.js';
import type { LeasedPush } from '../protocol/leased.js';
import { Settlement } from '../protocol/settle.js';
import { Batch } from '../records/batch.js';
import type { ConsumerRecord } from '../records/record.js';
import { nameOf, Recovery } from '../recovery.js';
import { Backoff, ignore } from '../waiting.js';
import type { Leases } from './leases.js';
import type { Leasing } from './leasing.js';
import { QueueMessage } from './message.js';
import { Settler } from './settler.js';

/** After these the next assignment, heartbeat or attempt tells what has become of the partition. */
const waitedOut = new Set<Code>([
  'UNKNOWN_TOPIC',
  'INVALID_PARTITION',
  'STALE_EPOCH',
  'UNKNOWN_GROUP',
  'OFFSET_OUT_OF_RANGE',
]);

/**
 * A stopped partition gets no push when its leader moves, and the new leader may reserve running
 * jobs for only a second. Their leases are renewed at this interval to find it.
 */
const stoppedRenewal = 200;

const isRenewing = (message: QueueMessage): boolean => message.extendAt === Infinity;

/** One partition under one membership. Once stopped it lives on until all is settled. */
export class LeasedPartition {
  readonly settler: Settler;
  readonly held = new Set<QueueMessage>(); // leased and not settled
  subscription: Leasing | undefined; // the last one that it was added to
  attached = false; // it is there, and has taken up what an earlier connection left
  private suspended = false; // it is waiting for the resume backoff
  private readonly recovery: Recovery;
  private renewAllAt = Infinity;
  private lastLoss: string | undefined;
  private readonly running = new AbortController();
  private readonly backoff = new Backoff(50, 2000);
  private readonly storageBackoff = new Backoff(50, 2000); // only a delivery resets it

  constructor(
    private readonly leases: Leases,
    readonly place: Place & { ownerEpoch: bigint; group: string; memberId: string },
    private readonly start: Start,
    private earlier: LeasedPartition[], // the same partition under earlier assignments
  ) {
    this.settler = new Settler(leases.cluster, place, leases.idle);
    this.recovery = new Recovery(leases.faults, nameOf(place));
    void this.run();
  }

  get stopped(): boolean {
    return this.running.signal.aborted;
  }

  /** Whether it is about to be added to a subscription, which also renews its leases. */
  get attaching(): boolean {
    return !this.attached && !this.stopped && !this.suspended;
  }

  get busy(): boolean {
    return this.held.size > 0 || this.settler.busy;
  }

  private get receivedEnd(): bigint {
    return this.leases.receivedEnds.get(idOf(this.place)) ?? 1n;
  }

  private async run(): Promise<void> {
    const { cluster } = this.leases;
    for (let begun = true; ;) {
      try {
        const start = begun ? -1n : await cluster.offset(this.place, this.start);
        await cluster.withLeader('consume', this.place, (live) => this.lease(live, start));
      } catch (thrown) {
        const e = PulseError.from(thrown);
        this.attached = false;
        this.settler.resuming = true;
        if (this.stopped) return;
        if (e.code === 'OFFSET_OUT_OF_RANGE' && begun) {
          begun = false; // the group has not begun in the partition
        } else if (cluster.retries(e) || waitedOut.has(e.code)) {
          // STORAGE_ERROR follows a successful LEASE, which has reset the other backoff.
          const backoff = e.code === 'STORAGE_ERROR' ? this.storageBackoff : this.backoff;
          this.recovery.retryingRead(cluster, this.place, e, backoff);
          await backoff.wait(e, this.running.signal);
        } else if (e.temporary) {
          await this.suspend(e);
        } else {
          const error = new PartitionError(this.place, -1n, true, e);
          this.leases.endWorker(error.explain('the worker is leaving its group'));
          return;
        }
      }
    }
  }

  /** Reports a temporary error, and waits until the next attempt. Running jobs continue. */
  private async suspend(e: PulseError): Promise<void> {
    const error = new PartitionError(this.place, -1n, true, e);
    if (this.recovery.stopped(error)) this.leases.report(error);
    this.suspended = true;
    this.releasePrefetched();
    await this.recovery.wait(e, this.running.signal);
    this.suspended = false;
  }

  /** Keeps the broker from leasing the jobs of earlier assignments to this one. */
  private async reclaimEarlierJobs(): Promise<void> {
    const { idle, options } = this.leases;
    for (const message of this.earlier.flatMap((p) => [...p.held])) {
      if (!isRenewing(message)) message.reclaim(options.handleTimeout);
    }
    await idle.until(() => this.earlier.every((p) => !p.settler.busy), this.running.signal);
  }

  private async lease(live: Connection, startOffset: bigint): Promise<never> {
    const { leases, place } = this;
    await this.reclaimEarlierJobs();
    this.running.signal.throwIfAborted();
    this.subscription = leases.subscribe(this, live);
    this.subscription.partitions.set(idOf(place), this);
    const request = {
      add: [{ ...place, leaderEpoch: -1, startOffset, receivedEnd: this.receivedEnd }],
      ackTimeoutMs: leases.options.ackTimeout ?? 0,
      workers: leases.options.concurrency,
    };
    const { ended } = await this.subscription.add(this, request, this.running.signal);
    for (const message of this.held) message.reclaim(leases.options.handleTimeout);
    await leases.idle.until(() => !this.settler.busy);
    this.attached = true;
    this.settler.resuming = false;
    this.backoff.reset();
    this.recovery.subscribed();
    leases.grantSoon();
    return ended;
  }

  receive(push: LeasedPush, source: Leasing): void {
    const readyBefore = this.leases.ready.size;
    const records = new Map<bigint, ConsumerRecord>();
    let absent = { outcome: Settlement.ack as number, reason: '' }; // compaction has taken it out
    try {
      for (const batch of Batch.split(push.batches)) {
        for (const record of batch.records(this.place)) records.set(record.offset, record);
      }
    } catch (e) {
      absent = { outcome: Settlement.nack, reason: 'the message could not be decoded' }; // and ends as dead
      this.leases.cluster.settings.onError(PulseError.from(e, 'UNREADABLE'));
    }
    for (const lease of push.leases) {
      this.storageBackoff.reset();
      this.recovery.worked();
      if (lease.nextOffset > this.receivedEnd)
        this.leases.receivedEnds.set(idOf(this.place), lease.nextOffset);
      for (let offset = lease.baseOffset; offset < lease.nextOffset; offset++) {
        const record = records.get(offset);
        if (record) {
          const message = new QueueMessage(record, lease, push.timeoutMs, this);
          this.held.add(message);
          this.leases.ready.add(message);
          // The new leader was told that this job never arrived.
          if (source !== this.subscription) message.settle(Settlement.release, ignore);
        } else {
          this.settler.add(offset, { attempt: lease.attempt, delayMs: 0, ...absent }, ignore);
        }
      }
    }
    this.leases.active.add(this);
    if (this.stopped) this.releasePrefetched();
    this.leases.arrived.notify(this.leases.ready.size - readyBefore);
  }

  forget(message: QueueMessage): void {
    if (this.held.delete(message)) this.leases.forget(message);
  }

  /** Jobs that lose their leases for one cause in one turn of the event loop share a warning. */
  warnOfLoss({ record }: QueueMessage, cause: string): void {
    if (cause === this.lastLoss) return;
    this.lastLoss = cause;
    setImmediate(() => (this.lastLoss = undefined));
    const job = `group "${this.place.group}", ${nameOf(this.place)}, offset ${String(record.offset)}`;
    process.emitWarning(`a running job has lost its lease, and may run again (${job}): ${cause}`, {
      code: 'PULSEMQ_LEASE_LOST',
    });
  }

  /** Releases what the application has not been given. */
  private giveBack(): void {
    for (const message of this.held) if (!message.begun) message.settle(Settlement.release, ignore);
  }

  /** Sees to the leases of which half has passed. */
  tick(now: number): void {
    const { handleTimeout } = this.leases.options;
    // On a slow link, overlapping extensions would keep the settler from becoming idle.
    const renewAll = now >= this.renewAllAt && ![...this.held].some(isRenewing);
    if (renewAll) this.renewAllAt = now + stoppedRenewal;
    for (const message of this.held) {
      if (!this.attached && message.begun && message.hasExpired(now)) {
        message.lose('the lease expired while the broker was unreachable');
        continue;
      }
      if (isRenewing(message) || (now < message.extendAt && !renewAll)) continue;
      if (!message.begun) message.settle(Settlement.release, ignore);
      else if (now - message.begun > handleTimeout) this.timeOut(message, now);
      else if (!this.attaching) message.keep();
    }
  }

  /** Gives up a job that has outlasted the handle timeout, once its last lease has ended. */
  private timeOut(message: QueueMessage, now: number): void {
    if (now < message.leaseEnd) return;
    const { options, running } = this.leases;
    const effect = running.has(message) ? '; no job takes its place until it ends' : '';
    message.lose(`it has outlasted handleTimeout, which is ${options.handleTimeout} ms${effect}`);
  }

  stop(): void {
    if (this.stopped) return;
    this.running.abort();
    this.earlier = [];
    this.recovery.forget();
    this.leases.active.add(this);
    this.renewAllAt = performance.now() + stoppedRenewal;
    // Before that is done, what is released would be leased to this member again.
    const removal = this.subscription?.change({ remove: [this.place] }).catch(ignore);
    if (removal) this.settler.stop(removal);
    this.subscription?.end(this);
    this.releasePrefetched();
  }

  private releasePrefetched(): void {
    this.giveBack();
    this.leases.grantSoon(); // the other partitions need the credit that these jobs used
  }
}
