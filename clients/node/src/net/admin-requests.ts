/** Sending admin requests to another node when one rejects them. */

import { type Code, PulseError } from '../errors.js';
import { Backoff, ignore, retry } from '../waiting.js';
import type { Cluster } from './cluster.js';
import type { Connection } from './connection.js';

/** A node that responds with one of these codes has changed nothing. */
const rejections = new Set<Code>(['SHUTTING_DOWN', 'NOT_LEADER', 'FENCED_LEADER_EPOCH']);

/** Chooses the nodes for the attempts of one call that any node can serve. */
export class Rotation {
  private readonly rejecting = new Set<number>(); // these have responded with SHUTTING_DOWN

  constructor(private readonly cluster: Cluster) {}

  /** Repeats a read until the request timeout. */
  read<T>(work: (live: Connection) => Promise<T>): Promise<T> {
    const attempt = async (): Promise<T> => this.run(await this.next(), work);
    return retry(attempt, this.cluster.settings.requestTimeout);
  }

  /** Makes one attempt, and notes a rejection. */
  async run<T>(live: Connection, work: (live: Connection) => Promise<T>): Promise<T> {
    try {
      return await work(live);
    } catch (e) {
      if (PulseError.from(e).code === 'SHUTTING_DOWN') this.rejecting.add(live.hello.nodeId);
      throw e;
    }
  }

  /** Prefers a node that has not rejected the call. If none is reachable, it starts over. */
  private async next(): Promise<Connection> {
    const { cluster, rejecting } = this;
    const other = rejecting.size
      ? await cluster.any('produce', ...rejecting).catch(ignore)
      : undefined;
    if (other && !rejecting.has(other.hello.nodeId)) return other;
    rejecting.clear();
    return cluster.any();
  }
}

/**
 * Repeats a change while nodes reject it, until the timeout. Unlike `retry`, it waits for a running
 * attempt, so that a change is never reported as rejected while it may still take effect.
 */
export async function resendIfRejected<T>(attempt: () => Promise<T>, ms: number): Promise<T> {
  const deadline = performance.now() + ms;
  let rejected = false;
  for (const backoff = new Backoff(); ;) {
    try {
      return await attempt();
    } catch (e) {
      if (!(e instanceof PulseError) || performance.now() >= deadline) throw e;
      // A leader that has rejected the change may stop before its successor is known.
      if (!rejections.has(e.code) && !(rejected && e.code === 'UNREACHABLE')) throw e;
      rejected = true;
      await backoff.wait(e);
    }
  }
}
