/** Combines the commits of many partitions into one request per broker. */

import { setImmediate } from 'node:timers/promises';

import type { Connection } from '../net/connection.js';
import type { CommitOffsetRequest, CommitOffsetResponse } from '../protocol/commit-offset.js';
import { calls } from '../protocol/tables.js';
import { itemsMax } from './partition.js';

type Item = CommitOffsetRequest['items'][number];
type ItemResult = CommitOffsetResponse['items'][number];

export class Commits {
  private readonly unsent = new Map<
    Connection,
    { items: Item[]; response: Promise<CommitOffsetResponse> }
  >();

  constructor(
    private readonly group: string,
    private readonly deferrable = false,
  ) {}

  /** Sends a commit together with the others from this turn of the event loop. */
  async send(live: Connection, item: Item): Promise<ItemResult | undefined> {
    let request = this.unsent.get(live);
    if (!request || request.items.length === itemsMax) {
      const items: Item[] = [];
      const response = setImmediate().then(() => {
        this.unsent.delete(live);
        const { group, deferrable } = this;
        return live.ask(calls.commitOffset, { group, seek: false, items, deferrable });
      });
      this.unsent.set(live, (request = { items, response }));
    }
    const index = request.items.push(item) - 1;
    return (await request.response).items[index];
  }
}
