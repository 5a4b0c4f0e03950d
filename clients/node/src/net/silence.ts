/** Which brokers are suspected, in a cluster that reports its failure timeout. */

import { calls } from '../protocol/tables.js';
import type { Connection } from './connection.js';

/** The reported timeout is clamped to this range, in milliseconds. */
const timeoutMin = 80;
const timeoutMax = 1000;

/** A broker is pinged after half a timeout of silence, and suspected after a whole one. */
const ticksPerTimeout = 4;
const pingTicks = 2;

/** A broker stays suspected for this many milliseconds after a request has failed there. */
const suspectFor = 3000;

/** Watches each broker as a whole, so that one PING serves all connections to it. */
export class Silence {
  timeout = 0; // 0 if the cluster does not report one
  /** By suspect, the metadata version of its topics. */
  readonly polledEpochs = new Map<number, bigint>();
  private ticks = new Map<number, number>(); // by broker, the silence while something was waiting
  private readonly demoted = new Set<number>(); // those that lost a partition during that silence
  private readonly failedUntil = new Map<number, number>();

  get tick(): number {
    return (this.timeout || timeoutMax) / ticksPerTimeout;
  }

  learn(timeout = 0): void {
    this.timeout = timeout && Math.min(Math.max(timeout, timeoutMin), timeoutMax);
  }

  /** Records that a broker has lost a partition to another one. */
  demote(node: number): void {
    if (this.timeout) this.demoted.add(node);
  }

  /** Records that a leader is unreachable, or has stepped down without naming a successor. */
  suspect(node: number): void {
    if (!this.timeout || !node) return;
    this.failedUntil.set(node, performance.now() + suspectFor);
    this.polledEpochs.delete(node);
  }

  /** Forgets the failures of a broker that no longer leads anything. */
  dismiss(node: number): void {
    this.failedUntil.delete(node);
  }

  /** Counts one tick. Pings each silent broker on its quietest waiting connection. */
  count(open: Connection[]): void {
    const heard = new Set(open.filter((live) => live.heard).map((live) => live.hello.nodeId));
    const waiting = new Map<number, Connection>();
    for (const live of [...open].sort((a, b) => a.silentTicks - b.silentTicks)) {
      live.heard = false;
      if (this.timeout && !live.idle && !heard.has(live.hello.nodeId))
        waiting.set(live.hello.nodeId, live);
    }
    this.ticks = new Map(
      [...waiting.keys()].map((node) => [node, (this.ticks.get(node) ?? 0) + 1]),
    );
    for (const node of this.demoted) if (!waiting.has(node)) this.demoted.delete(node);
    for (const [node, live] of waiting)
      if (this.ticks.get(node) === pingTicks) live.tell(calls.ping, { opaque: 0n });
  }

  suspects(open: Connection[]): Set<number> {
    const suspects = new Set([...this.ticks.keys()].filter((node) => this.isSilent(node, open)));
    for (const [node, until] of this.failedUntil) if (performance.now() < until) suspects.add(node);
    return suspects;
  }

  /** Returns whether a broker has lost a partition while silent, and is still silent. */
  isDeposed(node: number, open: Connection[]): boolean {
    return this.demoted.has(node) && this.isSilent(node, open);
  }

  /** Returns whether a broker has been silent for the failure timeout, and still is. */
  isSilent(node: number, open: Connection[]): boolean {
    const heard = open.some((live) => live.heard && live.hello.nodeId === node);
    return !heard && (this.ticks.get(node) ?? 0) >= ticksPerTimeout;
  }
}
