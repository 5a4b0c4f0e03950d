/** Belonging to a group of either kind: "The member's loop" in docs/protocol/behaviour.md. */

import { randomUUID } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';

import { withDefaults } from './defaults.js';
import { PartitionError, PulseError } from './errors.js';
import { KnownTopics, topicLookupsMax } from './known-topics.js';
import { type Cluster, idOf, type Place } from './net/cluster.js';
import type { MemberOptions, Start } from './options.js';
import type { HeartbeatResponse } from './protocol/heartbeat.js';
import type { JoinGroupRequest, JoinGroupResponse } from './protocol/join-group.js';
import type { LeaveGroupRequest } from './protocol/leave-group.js';
import type { GroupAssignment } from './protocol/shared.js';
import { calls } from './protocol/tables.js';
import { FaultLog, Recovery } from './recovery.js';
import { Backoff, Condition, followRedirects, ignore, limited, race, retry } from './waiting.js';

/**
 * A member that does not leave keeps its partitions from others for a session time-out: it has a
 * second for its last outcomes, and again for leaving, whatever its deadline is.
 */
export const timeToClose = (deadline: number): number =>
  Math.max(deadline - performance.now(), 1000);

const groupBackoff = (): Backoff => new Backoff(50, 2000);

const wasRemoved = (e: PulseError): boolean =>
  e.code === 'UNKNOWN_MEMBER' || e.code === 'UNKNOWN_GROUP';

/** Partitions with their owner epochs, by idOf. */
export type Assignment = Map<string, Place & { ownerEpoch: bigint }>;

/** The consumer for which a member belongs to the group. */
export interface Owner {
  /** Gives up all but these partitions, and takes them. The signal ends with the membership. */
  apply(given: Assignment, signal: AbortSignal): unknown;
  /** Stops at once; with a failure, for good. */
  loseAll(failure: PulseError | undefined): unknown;
  /** Makes one poll throw an error. */
  report(error: PulseError): void;
  /** Receives the earliest time at which the broker can end the session. */
  renewed?(sessionEnds: number): void;
  /** Returns why the member has to leave until the application continues, if it has to. */
  stuck?(): string | undefined;
}

export class Member {
  readonly join: JoinGroupRequest;
  readonly known: KnownTopics;
  private joining: Promise<JoinGroupResponse> | undefined; // the last attempt, until it is removed
  private newest: GroupAssignment = { version: -1n, settled: false, topics: [] };
  private applied = -1n;
  private readonly changed = new Condition();
  private readonly closing = new AbortController();
  private readonly recovery: Recovery;
  private readonly rejoinBackoff = groupBackoff();
  private readonly fenced: Assignment = new Map(); // lost since the last heartbeat was sent
  private hasJoined = false;
  private leaving: Promise<unknown> | undefined; // the last LEAVE_GROUP
  private former: LeaveGroupRequest | undefined; // that request, unless it has succeeded

  constructor(
    private readonly cluster: Cluster,
    who: Pick<JoinGroupRequest, 'group' | 'kind' | 'topics'>,
    private readonly options: MemberOptions & { start?: Start | undefined },
    private readonly owner: Owner,
  ) {
    const o = withDefaults(options, {
      pattern: '',
      instance: '',
      sessionTimeout: 30_000,
      rebalanceTimeout: 60_000,
    });
    if (!who.topics.length && !o.pattern) throw new RangeError('no topic or pattern was given');
    cluster.dialer.keepalives.coordinate.fitInto(o.sessionTimeout);
    cluster.dialer.keepalives.produce.fitInto(o.sessionTimeout); // for looking up the coordinator
    this.join = {
      ...who,
      memberId: '',
      instanceId: o.instance,
      clientName: cluster.settings.name,
      sessionTimeoutMs: o.sessionTimeout,
      rebalanceTimeoutMs: o.rebalanceTimeout,
      pattern: o.pattern,
    };
    this.known = new KnownTopics(cluster);
    this.recovery = new Recovery(new FaultLog(), `the membership in group "${who.group}"`);
    void this.belong(this.closing.signal);
    void this.warnOfMissingTopics();
  }

  /** Unlike METADATA, this never creates a topic. The broker logs those further down the list. */
  private async warnOfMissingTopics(): Promise<void> {
    for (const name of this.join.topics.slice(0, topicLookupsMax)) {
      try {
        const live = await this.cluster.any('coordinate');
        await live.ask(calls.describeTopic, { name, topicId: '0'.repeat(32) });
      } catch (e) {
        if (PulseError.from(e).code !== 'UNKNOWN_TOPIC') continue;
        const text = `topic "${name}" does not exist; group "${this.join.group}" is waiting`;
        process.emitWarning(text, { code: 'PULSEMQ_UNKNOWN_TOPIC' });
      }
    }
  }

  private async belong(signal: AbortSignal): Promise<void> {
    const closed = (): boolean => signal.aborted;
    const join = (): Promise<JoinGroupResponse> =>
      (this.joining = this.renew(this.cluster.askCoordinator(calls.joinGroup, this.join)));
    while (!closed()) {
      // A join that nobody answered may have been heard: it is repeated under the same id.
      this.join.memberId = randomUUID();
      try {
        if (this.options.start === 'latest')
          await retry(
            () => this.known.survey(this.join),
            Infinity,
            signal,
            this.retries,
            groupBackoff(),
          );
        await this.live(await retry(join, Infinity, signal, this.retries, groupBackoff()), signal);
      } catch (thrown) {
        const e = PulseError.from(thrown);
        if (wasRemoved(e)) this.joining = undefined;
        else if (!e.temporary || !this.hasJoined) this.fail(e);
        if (closed()) return;
        this.recovery.retrying(e);
      }
      await this.owner.loseAll(undefined);
      await this.leave(false, this.join.sessionTimeoutMs);
      do await this.rejoinBackoff.wait(undefined, signal);
      while (!closed() && this.owner.stuck?.());
    }
  }

  /** Reports a failed request, and returns whether to repeat it. */
  private readonly retries = (e: PulseError, backoff: Backoff): boolean => {
    if (this.cluster.retries(e)) {
      this.recovery.retryingRequest(this.cluster, e, backoff);
      return true;
    }
    if (!e.temporary || !this.hasJoined) return false;
    if (this.recovery.stopped(e)) this.owner.report(e);
    return true;
  };

  /** Extends the session if a request succeeds. The response may be old, so its start counts. */
  private async renew<T>(request: Promise<T>): Promise<T> {
    const sent = performance.now();
    const response = await request;
    this.owner.renewed?.(sent + this.join.sessionTimeoutMs);
    return response;
  }

  /**
   * Notes that a partition has rejected its owner epoch. If the next heartbeat still assigns it
   * that epoch, nobody would read it, so the member rejoins.
   */
  noteFenced(place: Place, ownerEpoch: bigint): void {
    this.fenced.set(idOf(place), { ...place, ownerEpoch });
  }

  /** Ends the member after a permanent error, and leaves the group. */
  fail(error: PulseError): void {
    if (this.closing.signal.aborted) return;
    this.closing.abort();
    this.recovery.forget(); // an earlier fault with the same code must not hide this one
    this.recovery.stopped(error);
    let failure = error;
    if (error instanceof PartitionError) {
      // Later polls throw the cause, because applications continue after a PartitionError.
      this.owner.report(error);
      failure = PulseError.from(error.cause);
    }
    void Promise.resolve(this.owner.loseAll(failure)).then(() =>
      this.leave(false, this.join.sessionTimeoutMs),
    );
  }

  /** Sends signs of life, and has assignments applied, until the membership is over. */
  private async live(joined: JoinGroupResponse, signal: AbortSignal): Promise<void> {
    this.hasJoined = true;
    // A coordinator that was down would reserve the old ID's partitions for another session.
    if (this.former) this.askToLeave(this.former).catch(ignore);
    this.former = undefined;
    this.fenced.clear();
    this.newest = joined.assignment;
    this.applied = -1n;
    const membership = new AbortController();
    this.applyAll(membership.signal).catch(ignore);
    try {
      for (;;) {
        const reason = this.owner.stuck?.();
        if (reason) {
          this.warnOfLeaving(`leaving the consumer group "${this.join.group}" because ${reason}`);
          return;
        }
        const fenced = [...this.fenced];
        this.fenced.clear();
        await this.beat(joined.memberEpoch, signal);
        if (!fenced.length) continue;
        const given = this.assignment();
        if (fenced.some(([id, p]) => given.get(id)?.ownerEpoch === p.ownerEpoch)) {
          this.recovery.retrying(
            new PulseError('STALE_EPOCH', 'a lost partition is still assigned'),
          );
          return;
        }
      }
    } catch (thrown) {
      const e = PulseError.from(thrown);
      if (!signal.aborted && (e.temporary || wasRemoved(e))) {
        const cause = wasRemoved(e) ? 'the broker removed it' : 'its session expired';
        this.warnOfLeaving(
          `the consumer is no longer in its group "${this.join.group}", and is rejoining: ${cause} (${e.message})`,
        );
      }
      throw thrown;
    } finally {
      membership.abort();
    }
  }

  private warnOfLeaving(text: string): void {
    process.emitWarning(text, { code: 'PULSEMQ_LEFT_GROUP' });
  }

  private async beat(memberEpoch: bigint, signal: AbortSignal): Promise<void> {
    const session = this.join.sessionTimeoutMs;
    let waitMs = Math.min(session >> 2, 5000);
    // Until the newest assignment is applied the broker would answer at once.
    await this.changed.within(waitMs, () => this.applied === this.newest.version, signal);
    const attempt = (): Promise<HeartbeatResponse> => {
      const request = { ...this.join, memberEpoch, applied: this.applied, waitMs };
      waitMs = 0; // after one that had no answer
      return this.renew(this.cluster.askCoordinator(calls.heartbeat, request, request.waitMs));
    };
    // After a session without an answer others may have everything.
    this.newest =
      (await retry(attempt, session, signal, this.retries, groupBackoff())).assignment ??
      this.newest;
    this.recovery.worked();
    this.rejoinBackoff.reset();
    this.changed.notify();
  }

  private assignment(): Assignment {
    const given = this.newest.topics.flatMap(({ name, topicId, partitions }) =>
      partitions.map((p) => ({ topic: name, topicId, ...p })),
    );
    return new Map(given.map((p) => [idOf(p), p]));
  }

  private async applyAll(signal: AbortSignal): Promise<never> {
    for (;;) {
      await this.changed.until(() => this.applied !== this.newest.version, signal);
      const { version } = this.newest;
      signal.throwIfAborted();
      await this.owner.apply(this.assignment(), signal);
      signal.throwIfAborted();
      this.applied = version;
      this.changed.notify();
    }
  }

  /** When this fails its session ends by itself. */
  private async leave(returning: boolean, ms: number): Promise<void> {
    const who = { ...this.join, returning };
    if (this.joining) {
      this.leaving = this.joining.then(async ({ memberEpoch }) => {
        this.former = { ...who, memberEpoch };
        await this.askToLeave(this.former);
        this.former = undefined;
      });
    }
    this.joining = undefined;
    const { leaving } = this;
    if (leaving) await limited(ms, (signal) => race(leaving, signal)).catch(ignore);
  }

  private askToLeave(request: LeaveGroupRequest): Promise<unknown> {
    return followRedirects(() => this.cluster.askCoordinator(calls.leaveGroup, request));
  }

  async close(deadline: number): Promise<void> {
    this.closing.abort();
    await this.leave(true, timeToClose(deadline));
    await setImmediate(); // prints the warnings of the close, because the process may exit next
  }
}
