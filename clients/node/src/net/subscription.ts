/** What brokers push: records to a consumer, and leased ones to the member of a queue group. */

import { PulseError } from '../errors.js';
import type { SubscribeResponse } from '../protocol/subscribe.js';
import { ignore } from '../waiting.js';
import type { Reader } from '../wire.js';
import type { Call, Connection } from './connection.js';

/** One subscription on one connection. It is opened empty; partitions add themselves. */
export abstract class Subscription<Request extends { subscription: bigint; close: boolean }> {
  protected readonly id: bigint;
  private closed = false;
  protected readonly opened: Promise<unknown>;

  constructor(
    protected readonly live: Connection,
    private readonly call: Call<Request, SubscribeResponse>,
    private readonly blank: Request,
    opening: Partial<Request>,
  ) {
    this.opened = live.ask(call, { ...blank, ...opening });
    this.opened.catch(() => {
      this.closed = true;
      live.listeners.delete(this.id);
    });
    this.id = live.lastId;
    live.listeners.set(this.id, (push) => {
      if (push instanceof PulseError) this.failAll(push);
      else this.receive(push);
    });
  }

  protected abstract receive(push: Reader): void;

  /** Reports the end of the subscription or its connection to every partition. */
  protected abstract failAll(error: PulseError): void;

  get broken(): boolean {
    return this.closed || this.live.failure !== undefined;
  }

  change(request: Partial<Request>): Promise<SubscribeResponse> {
    const response = this.live.ask(this.call, { ...this.blank, ...request, subscription: this.id });
    response.catch((thrown: unknown) => {
      const e = PulseError.from(thrown);
      if (e.code !== 'UNKNOWN_SUBSCRIPTION' || this.closed) return;
      void this.close(); // its partitions need a new one
      this.failAll(e);
    });
    return response;
  }

  /** Resolves when the broker has responded or the connection has ended. */
  async close(request: Partial<Request> = {}): Promise<void> {
    this.closed = true;
    this.live.listeners.delete(this.id);
    await this.change({ ...request, close: true }).catch(ignore);
  }
}
