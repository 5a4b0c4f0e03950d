/** Belonging to a group of either kind: "The member's loop" in docs/protocol/behaviour.md. */

import { randomUUID } from 'node:crypto';

import { withDefaults } from './defaults.js';
import { PulseError } from './errors.js';
import { KnownTopics, topicLookupsMax } from './known-topics.js';
import { type Cluster, idOf, type Place } from './net/cluster.js';
import type { MemberOptions, Start } from './options.js';
import type { HeartbeatResponse } from './protocol/heartbeat.js';
import type { JoinGroupRequest, JoinGroupResponse } from './protocol/join-group.js';
import type { GroupAssignment } from './protocol/shared.js';
import { calls } from './protocol/tables.js';
import { Backoff, Condition, followRedirects, ignore, limited, race, retry } from './waiting.js';

/**
 * A member that does not leave keeps its partitions from others for a session time-out: it has a
 * second for its last outcomes, and again for leaving, whatever its deadline is.
 */
export const timeToClose = (deadline: number): number =>
  Math.max(deadline - performance.now(), 1000);

/** Partitions with their owner epochs, by idOf. */
export type Assignment = Map<string, Place & { ownerEpoch: bigint }>;

/** The consumer for which a member belongs to the group. */
export interface Owner {
  /** Gives up all but these partitions, and takes them. The signal ends with the membership. */
  apply(given: Assignment, signal: AbortSignal): unknown;
  /** Stops at once; with a failure, for good. */
  loseAll(failure: PulseError | undefined): unknown;
  /** The application has asked for nothing for too long. */
  stuck(): boolean;
}

export class Member {
  readonly join: JoinGroupRequest;
  readonly known: KnownTopics;
  private joining: Promise<JoinGroupResponse> | undefined; // the last attempt, until it is removed
  private newest: GroupAssignment = { version: -1n, settled: false, topics: [] };
  private applied = -1n;
  private readonly changed = new Condition();
  private readonly closing = new AbortController();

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
      (this.joining = this.cluster.askCoordinator(calls.joinGroup, this.join));
    for (let failure; !failure && !closed();) {
      // A join that nobody answered may have been heard: it is repeated under the same id.
      this.join.memberId = randomUUID();
      try {
        if (this.options.start === 'latest')
          await retry(() => this.known.survey(this.join), Infinity, signal);
        await this.live(await retry(join, Infinity, signal), signal);
      } catch (thrown) {
        if (closed()) return;
        const e = PulseError.from(thrown);
        if (!e.retriable) this.joining = undefined;
        if (!e.retriable && e.code !== 'UNKNOWN_MEMBER' && e.code !== 'UNKNOWN_GROUP') failure = e;
      }
      await this.owner.loseAll(failure);
      await this.leave(false, this.join.sessionTimeoutMs);
      const backoff = new Backoff();
      do await backoff.wait(undefined, signal);
      while (!failure && !closed() && this.owner.stuck());
    }
  }

  /** Sends signs of life, and has assignments applied, until the membership is over. */
  private async live(joined: JoinGroupResponse, signal: AbortSignal): Promise<void> {
    this.newest = joined.assignment;
    this.applied = -1n;
    const membership = new AbortController();
    this.applyAll(membership.signal).catch(ignore);
    try {
      while (!this.owner.stuck()) await this.beat(joined.memberEpoch, signal);
    } finally {
      membership.abort();
    }
  }

  private async beat(memberEpoch: bigint, signal: AbortSignal): Promise<void> {
    const session = this.join.sessionTimeoutMs;
    let waitMs = Math.min(session >> 2, 5000);
    // Until the newest assignment is applied the broker would answer at once.
    await this.changed.within(waitMs, () => this.applied === this.newest.version, signal);
    const attempt = (): Promise<HeartbeatResponse> => {
      const request = { ...this.join, memberEpoch, applied: this.applied, waitMs };
      waitMs = 0; // after one that had no answer
      return this.cluster.askCoordinator(calls.heartbeat, request, request.waitMs);
    };
    // After a session without an answer others may have everything.
    this.newest = (await retry(attempt, session, signal)).assignment ?? this.newest;
    this.changed.notify();
  }

  private async applyAll(signal: AbortSignal): Promise<never> {
    for (;;) {
      await this.changed.until(() => this.applied !== this.newest.version, signal);
      const { version, topics } = this.newest;
      const given = topics.flatMap(({ name, topicId, partitions }) =>
        partitions.map((p) => ({ topic: name, topicId, ...p })),
      );
      signal.throwIfAborted();
      await this.owner.apply(new Map(given.map((p) => [idOf(p), p])), signal);
      signal.throwIfAborted();
      this.applied = version;
      this.changed.notify();
    }
  }

  /** When this fails its session ends by itself. */
  private async leave(returning: boolean, ms: number): Promise<void> {
    const who = { ...this.join, returning };
    const left = this.joining?.then(({ memberEpoch }) =>
      followRedirects(() => this.cluster.askCoordinator(calls.leaveGroup, { ...who, memberEpoch })),
    );
    this.joining = undefined;
    if (left) await limited(ms, (signal) => race(left, signal)).catch(ignore);
  }

  close(deadline: number): Promise<void> {
    this.closing.abort();
    return this.leave(true, timeToClose(deadline));
  }
}
