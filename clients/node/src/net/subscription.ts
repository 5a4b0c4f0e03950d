/** What brokers push: records to a consumer, and leased ones to the member of a queue group. */

import { PulseError } from '../errors.js';
import type { SubscribeResponse } from '../protocol/subscribe.js';
import { ignore, optional } from '../waiting.js';
import type { Reader } from '../wire.js';
import type { Call, Connection } from './connection.js';

/** One subscription on one connection. It is opened empty; partitions add themselves. */
export abstract class Subscription<Request extends { subscription: bigint; close: boolean }> {
  protected readonly id: bigint;
  private refused = false;
  private readonly opened: Promise<unknown>;
  private readonly ends = new Map<object, (why: unknown) => void>();

  constructor(
    protected readonly live: Connection,
    private readonly call: Call<Request, SubscribeResponse>,
    private readonly blank: Request,
    opening: Partial<Request>,
  ) {
    this.opened = live.ask(call, { ...blank, ...opening });
    this.opened.catch(() => (this.refused = true));
    this.id = live.lastId;
    live.listeners.set(this.id, (push) => {
      if (push instanceof PulseError) for (const key of this.ends.keys()) this.end(key, push);
      else this.receive(push);
    });
  }

  protected abstract receive(push: Reader): void;

  get broken(): boolean {
    return this.refused || this.live.failure !== undefined;
  }

  change(request: Partial<Request>): Promise<SubscribeResponse> {
    return this.live.ask(this.call, { ...this.blank, ...request, subscription: this.id });
  }

  /** Adds a partition. ended is rejected with the reason when no more of it comes. */
  async add(
    key: object,
    request: Partial<Request>,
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

  /** Resolves when the broker has responded or the connection has ended. */
  async close(request: Partial<Request> = {}): Promise<void> {
    this.live.listeners.delete(this.id);
    await this.change({ ...request, close: true }).catch(ignore);
  }
}
