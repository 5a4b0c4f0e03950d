/** Records that a broker pushes. */

import { PulseError } from '../errors.js';
import { idOf } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import { Subscription } from '../net/subscription.js';
import { writeCreditRequest } from '../protocol/credit.js';
import { readDeliverPush } from '../protocol/deliver.js';
import type { SubscribeRequest } from '../protocol/subscribe.js';
import { calls, commands } from '../protocol/tables.js';
import type { Reader } from '../wire.js';
import type { Partition } from './partition.js';

const blank = { subscription: 0n, add: [], remove: [], creditBytes: 0n, close: false };
const credit = { command: commands.CREDIT.number, version: 1, write: writeCreditRequest };

/** Has the consumer's buffer as its credit. Cookies tell pushes from those before a seek. */
export class Delivering extends Subscription<SubscribeRequest> {
  private lastCookie = 0;
  private readonly partitions = new Map<string, { cookie: number; p: Partition }>();

  constructor(
    live: Connection,
    bufferBytes: number,
    private readonly accept: (p: Partition, data: Uint8Array, release: () => void) => void,
  ) {
    super(live, calls.subscribe, blank, { creditBytes: BigInt(bufferBytes) });
  }

  /** Has a partition pushed, and throws why that has ended. */
  async follow(p: Partition, signal: AbortSignal): Promise<never> {
    const cookie = ++this.lastCookie >>> 0;
    this.partitions.set(idOf(p.place), { cookie, p });
    p.unsubscribe = () => {
      p.unsubscribe = undefined;
      this.partitions.delete(idOf(p.place));
      this.end(p);
      void this.change({ remove: [p.place] });
    };
    const { offset, epoch: lastEpoch } = p.next;
    const add = [{ ...p.place, leaderEpoch: -1, offset, lastEpoch, cookie }];
    return (await this.add(p, { add }, signal)).ended;
  }

  protected receive(r: Reader): void {
    const push = readDeliverPush(r);
    const bytes = BigInt(push.batches.length);
    const release = (): void => {
      if (bytes) this.live.tell(credit, { subscription: this.id, bytes });
    };
    const found = this.partitions.get(idOf(push));
    if (found?.cookie !== push.cookie) {
      release();
      return;
    }
    try {
      if (push.error) throw PulseError.refused(push.error);
      this.accept(found.p, push.batches, release);
    } catch (e) {
      this.partitions.delete(idOf(push)); // what follows would leave a gap
      this.end(found.p, e);
    }
  }
}
