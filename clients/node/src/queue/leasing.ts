/** The subscription of one membership with one broker. */

import { PulseError } from '../errors.js';
import { idOf } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import { Subscription } from '../net/subscription.js';
import type { LeaseRequest } from '../protocol/lease.js';
import { type LeasedPush, readLeasedPush } from '../protocol/leased.js';
import { calls } from '../protocol/tables.js';
import { FaultLog, Recovery } from '../recovery.js';
import { Backoff, optional } from '../waiting.js';
import { Malformed, type Reader } from '../wire.js';
import type { Pace } from './pace.js';

const blank = {
  subscription: 0n,
  group: '',
  memberId: '',
  add: [],
  remove: [],
  creditRecords: 0,
  ackTimeoutMs: 0,
  close: false,
};

export class Leasing extends Subscription<LeaseRequest> {
  readonly partitions = new Map<string, { receive(push: LeasedPush, source: Leasing): void }>();
  private readonly ends = new Map<object, (why: unknown) => void>();
  private credit = 0; // granted and not used yet
  private grantAt = 0; // the earliest time, after a grant has failed
  private readonly backoff = new Backoff(50, 2000);
  private readonly recovery: Recovery;

  /** The key is the same for the one that follows it on a new connection. */
  constructor(
    live: Connection,
    readonly key: string,
    group: string,
    memberId: string,
    private readonly pace: Pace,
  ) {
    super(live, calls.lease, blank, { group, memberId });
    this.recovery = new Recovery(new FaultLog(), `the request for jobs of group "${group}"`);
  }

  get node(): number {
    return this.live.hello.nodeId;
  }

  /** Adds a partition. `ended` rejects with the reason when its deliveries end. */
  async add(
    key: object,
    request: Partial<LeaseRequest>,
    signal: AbortSignal,
  ): Promise<{ ended: Promise<never> }> {
    await this.opened;
    signal.throwIfAborted();
    const ended = optional(new Promise<never>((_, reject) => this.ends.set(key, reject)));
    for (const refusal of (await this.change(request)).errors) PulseError.check(refusal);
    return { ended };
  }

  end(key: object, why: unknown = new PulseError('CLOSED', 'the partition was revoked')): void {
    this.ends.get(key)?.(why);
    this.ends.delete(key);
  }

  protected failAll(error: PulseError): void {
    for (const key of this.ends.keys()) this.end(key, error);
  }

  /** Lets the broker lease so many more than are here. */
  grant(room: number): void {
    const creditRecords = room - this.credit;
    if (creditRecords <= 0) return;
    const sent = performance.now();
    if (sent < this.grantAt) return;
    this.credit = room;
    this.change({ creditRecords }).then(
      () => {
        this.pace.responded(this.node, sent, performance.now());
        this.backoff.reset();
        this.recovery.worked();
      },
      (e: unknown) => {
        this.credit -= creditRecords;
        if (this.backoff.atLongest) this.recovery.retrying(PulseError.from(e));
        this.grantAt = performance.now() + this.backoff.next();
      },
    );
  }

  protected receive(r: Reader): void {
    const push = readLeasedPush(r);
    for (const lease of push.leases)
      this.credit -= Math.abs(Number(lease.nextOffset - lease.baseOffset));
    if (this.credit < 0) throw new Malformed('the broker leased more jobs than were requested');
    const partition = this.partitions.get(idOf(push));
    partition?.receive(push, this);
    if (partition && push.error) this.end(partition, PulseError.refused(push.error));
  }
}
