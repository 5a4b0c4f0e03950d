/** Transactional IDs: "Names" and "Ending" in docs/protocol/behaviour.md. */

import { randomBytes } from 'node:crypto';

import { type Code, PulseError } from '../errors.js';
import { type Cluster, placeIn } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import type { TransactionRef } from '../protocol/shared.js';
import { calls } from '../protocol/tables.js';
import { partitionFor } from '../records/partitioner.js';
import { textOf } from '../thrown.js';
import { ignore, race, retry } from '../waiting.js';

const namesMax = 256; // in use, and also idle
const idleMsMax = 600_000;
const abortMsMax = 2000;

/** The topic does not exist before the first transaction, and an older broker may reject its name. */
const noTopic = new Set<Code>(['UNKNOWN_TOPIC', 'NOT_ALLOWED', 'INVALID_NAME']);

async function withCoordinator<T>(
  cluster: Cluster,
  name: string,
  work: (live: Connection) => Promise<T>,
): Promise<T> {
  const topic = await cluster.topic('__pulsemq.transactions').catch((e: unknown) => {
    if (!noTopic.has(PulseError.from(e).code)) throw e;
    return undefined;
  });
  if (!topic) return work(await cluster.any());
  const partition = partitionFor(Buffer.from(name), topic.partitions.length);
  return cluster.withLeader('produce', placeIn(topic, partition), work);
}

/** A transactional ID. It runs one transaction at a time. */
export class Name {
  private usedAt = performance.now();

  constructor(
    private readonly cluster: Cluster,
    public ref: TransactionRef,
    readonly timeoutMs: number,
    private live: Connection, // the name becomes invalid when this connection closes
  ) {}

  get reusable(): boolean {
    return !this.live.failure && performance.now() - this.usedAt < idleMsMax;
  }

  /** Throws OUTCOME_UNKNOWN unless it is certain whether the transaction has committed. */
  async commit(signal: AbortSignal): Promise<void> {
    const request = { transaction: this.ref, commit: true };
    const { name } = this.ref;
    let sent = 0;
    const ask = async (live: Connection): Promise<void> => {
      signal.throwIfAborted();
      sent++;
      this.ref = { name, ...(await live.ask(calls.endTransaction, request)) };
      // A retry keeps the old connection, so that the pool drops the name if that one has closed.
      if (sent === 1) this.live = live;
      this.usedAt = performance.now();
    };
    try {
      await retry(() => withCoordinator(this.cluster, name, ask), Infinity, signal);
    } catch (e) {
      // A signal's reason can be any error, so it says nothing about the outcome.
      const code = e === signal.reason ? undefined : PulseError.from(e).code;
      if (!sent || code === 'TRANSACTION_ABORTED') throw e;
      if (sent === 1 && code === 'UNKNOWN_TRANSACTION') throw e;
      const text = `the transaction may or may not have committed (${textOf(e)})`;
      throw new PulseError('OUTCOME_UNKNOWN', text, e);
    }
  }

  /** Ignores failures, because a transaction cannot commit unless its client asks. */
  async abort(): Promise<void> {
    const request = { transaction: this.ref, commit: false };
    const attempt = (): Promise<unknown> =>
      withCoordinator(this.cluster, this.ref.name, (l) => l.ask(calls.endTransaction, request));
    await retry(attempt, abortMsMax).catch(ignore);
  }
}

/** A client's pool of transactional IDs. */
export class Names {
  private idle: Name[] = []; // least recently used first
  private taken = 0;
  private readonly turns: (() => void)[] = [];

  constructor(private readonly cluster: Cluster) {}

  /** Returns a name with the given timeout. The caller must call `give` afterward. */
  async take(timeoutMs: number, signal: AbortSignal): Promise<Name> {
    signal.throwIfAborted();
    if (this.cluster.dialer.closed) throw this.cluster.dialer.closed;
    let turn = Promise.resolve();
    if (this.taken < namesMax) this.taken++;
    else turn = new Promise((resolve) => this.turns.push(resolve));
    try {
      await race(turn, signal);
      const { requestTimeout } = this.cluster.settings;
      return (
        this.reuse(timeoutMs) ?? (await retry(() => this.create(timeoutMs), requestTimeout, signal))
      );
    } catch (e) {
      void turn.then(() => {
        this.give();
      });
      throw e;
    }
  }

  /** Ends the use of a name. Pass the name only if it may be used again. */
  give(name?: Name): void {
    if (name && this.idle.push(name) > namesMax) this.idle.shift();
    const next = this.turns.shift();
    if (next) next();
    else this.taken--;
  }

  /** Wakes the waiting transactions, which then find the client closed. */
  close(): void {
    for (const next of this.turns.splice(0)) next();
  }

  private reuse(timeoutMs: number): Name | undefined {
    const index = this.idle.findLastIndex((n) => n.timeoutMs === timeoutMs && n.reusable);
    if (index >= 0) return this.idle.splice(index, 1)[0];
    this.idle = this.idle.filter((n) => n.reusable);
    return undefined;
  }

  private create(timeoutMs: number): Promise<Name> {
    const name = randomBytes(16).toString('hex');
    return withCoordinator(this.cluster, name, async (live) => {
      const producer = await live.ask(calls.initTransaction, { name, timeoutMs });
      return new Name(this.cluster, { name, ...producer }, timeoutMs, live);
    });
  }
}
