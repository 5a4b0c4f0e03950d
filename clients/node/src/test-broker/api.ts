/** The test broker's controls, which use a node's HTTP API. */

// These imports keep working if a test fakes the global timers or fetch.
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { performance } from 'node:perf_hooks';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

import type { ConsumerRecord } from '../records/record.js';

const pollMs = 20;

interface Group {
  lag: number;
  members: unknown[];
  partitions: { topic: string; partition: number }[];
  queue?: { ready: number; leased: number; delayed: number; dying: number; unfinished?: number };
  missing?: string;
}

interface Topic {
  partitions: { partition: number; end: number; error?: string }[];
}

type Content = Partial<Record<'key' | 'key_base64' | 'value' | 'value_base64', string>>;

interface Message extends Content {
  partition: number;
  offset: number;
  time: string;
  headers?: (Content & { key: string })[];
  cut?: boolean;
}

interface Page {
  items: Message[];
  next?: string;
}

/** The topic or group doesn't exist, or the broker can't serve it yet. */
class NotAvailable extends Error {}

const path = (collection: string, name: string): string =>
  `/api/v1/${collection}/${encodeURIComponent(name)}`;

function bytes(content: Content, field: 'key' | 'value'): Buffer | null {
  const [text, encoded] = [content[field], content[`${field}_base64`]];
  if (encoded) return Buffer.from(encoded, 'base64');
  return text === undefined ? null : Buffer.from(text);
}

export class AdminApi {
  constructor(private readonly address: string) {}

  /** Waits until a new cluster has more voters than its first node. */
  async waitForVoters(timeout: number): Promise<void> {
    const deadline = performance.now() + timeout;
    for (;;) {
      try {
        await this.send('/can-stop');
        return;
      } catch (e) {
        if (!(e instanceof NotAvailable) || performance.now() > deadline) throw e;
      }
      await sleep(pollMs);
    }
  }

  async createTopic(name: string): Promise<void> {
    await this.send('/api/v1/topics', { name });
  }

  async retryNow(group: string): Promise<number> {
    const everyJob = { all: true, execute: true };
    return (await this.json<{ jobs: number }>(`${path('groups', group)}/retry`, everyJob)).jobs;
  }

  /**
   * Waits for two equal idle readings. Partitions are read one at a time, so a single reading can
   * miss a job that another job has just sent.
   */
  async waitUntilIdle(group: string, timeout: number): Promise<void> {
    let previous: string | undefined;
    const deadline = performance.now() + timeout;
    for (;;) {
      let busy: string | undefined, positions: string | undefined;
      try {
        const state = await this.json<Group>(path('groups', group));
        busy = await this.whyBusy(state);
        if (!busy) positions = JSON.stringify(state.partitions);
      } catch (e) {
        if (!(e instanceof NotAvailable)) throw e;
        busy = e.message;
      }
      if (positions && positions === previous) return;
      if (performance.now() > deadline && (busy ?? previous)) {
        const reason = busy ?? 'jobs keep arriving';
        throw new Error(`group "${group}" is not idle after ${timeout} ms: ${reason}`);
      }
      previous = positions;
      await sleep(pollMs);
    }
  }

  private async whyBusy(group: Group): Promise<string | undefined> {
    const { queue, members, partitions: started } = group;
    if (group.missing || (queue && queue.unfinished === undefined))
      return 'some partitions are unavailable';
    if (queue && queue.unfinished !== queue.delayed) {
      const jobs = `${queue.ready} ready, ${queue.leased} running`;
      return `${jobs}, ${queue.dying} being dead-lettered, ${members.length} workers`;
    }
    if (!queue && group.lag) return `lag ${group.lag}, ${members.length} consumers`;
    // The counts omit the partitions that a new group has not reached yet.
    for (const topic of new Set(started.map((p) => p.topic))) {
      const { partitions } = await this.json<Topic>(path('topics', topic));
      for (const { partition, end, error } of partitions) {
        if ((end || error) && !started.some((p) => p.topic === topic && p.partition === partition))
          return `it has not started on every partition of "${topic}"`;
      }
    }
    return started.length ? undefined : 'it has not started on any topic';
  }

  async messages(topic: string): Promise<ConsumerRecord[]> {
    const query = `${path('topics', topic)}/messages?from=start&limit=1000`;
    const records: ConsumerRecord[] = [];
    let cursor: string | undefined = '';
    while (cursor !== undefined) {
      const page: Page = await this.json(`${query}&after=${cursor}`);
      for (const item of page.items) records.push(await this.record(topic, item));
      cursor = page.next;
    }
    return records;
  }

  private async record(topic: string, item: Message): Promise<ConsumerRecord> {
    const { partition, offset, headers = [] } = item;
    const whole = `${path('topics', topic)}/messages/${partition}/${offset}`;
    return {
      topic,
      partition,
      offset: BigInt(offset),
      timestamp: Date.parse(item.time),
      key: bytes(item, 'key'),
      value: item.cut ? await this.send(whole) : bytes(item, 'value'),
      headers: headers.map((header) => [header.key, bytes(header, 'value')]),
    };
  }

  private async json<T>(route: string, body?: object): Promise<T> {
    return JSON.parse(String(await this.send(route, body))) as T;
  }

  private async send(route: string, body?: object): Promise<Buffer> {
    const sent = request(`http://${this.address}${route}`, {
      method: body ? 'POST' : 'GET',
      headers: { 'Content-Type': 'application/json' },
      agent: false,
    }).end(JSON.stringify(body));
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    const [status, data] = [response.statusCode ?? 0, await buffer(response)];
    if (status < 400) return data;
    let problem = String(data);
    if (response.headers['content-type'] === 'application/problem+json')
      problem = (JSON.parse(problem) as { detail: string }).detail;
    throw status === 404 || status === 503 ? new NotAvailable(problem) : new Error(problem);
  }
}
