// Runs the client against scripted nodes in simulated time.
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import type { TestContext } from 'node:test';
import timers from 'node:timers/promises';

import { Client } from '../src/client.js';
import { type Code, PulseError } from '../src/errors.js';
import { Cluster } from '../src/net/cluster.js';
import { type Call, Connection } from '../src/net/connection.js';
import type { Settings } from '../src/net/dialer.js';
import { prepare } from '../src/produce/message.js';
import type { MetadataRequest } from '../src/protocol/metadata.js';
import type { Failure } from '../src/protocol/shared.js';
import { calls } from '../src/protocol/tables.js';
import { layout } from '../src/records/batch.js';
import { Builder } from '../src/records/builder.js';
import { codecFor } from '../src/records/codec.js';
import { Condition, ignore, optional, race } from '../src/waiting.js';
import { Reader, Writer } from '../src/wire.js';

export const ok = { code: 0, text: '' };
export const stored = { baseOffset: 0n, durability: 2, duplicate: false };
export const topicId = '0'.repeat(32);

const limits = { batchBytesMax: 1 << 20, batchRecordsMax: 8192, producerBatchesInFlightMax: 5 };

/** Returns a batch with one record. */
export function batchAt(offset: bigint, valueBytes = 1, leaderEpoch = 1): Buffer {
  const builder = new Builder();
  builder.add(prepare(Buffer.alloc(valueBytes), {}), 0);
  const batch = builder.build(codecFor('none'), { producerId: -1n, producerEpoch: -1 }, -1);
  batch.writeBigInt64BE(offset);
  batch.writeInt32BE(leaderEpoch, layout.epoch);
  return batch;
}

const nodeOf = (live: Connection): number => Number(String(Reflect.get(live, 'peer')).at(-1));

interface Sent<Request> {
  ms: number;
  node: number;
  request: Request;
}

/** Returns a response or its promise, a PulseError, or undefined to never respond. */
type Handler<Request> = (request: Request, node: number) => unknown;

/** Three nodes that respond in 1 ms. Every topic has the partitions in leaders. */
export class Nodes {
  leaders = Array<number>(128).fill(1);
  epoch = 1;
  holdsWatches = true; // a 0.9 broker responds immediately, and lists no silent nodes
  stepMs = 1; // a test that waits for many seconds can make the clock coarser
  version = '0.10.0';
  readonly down = new Set<number>(); // these nodes refuse connections
  readonly gone = new Set<number>(); // attempts to connect to these nodes hang
  readonly routes = new Map<number, number>(); // at these ports, HELLO names another node
  readonly timers = new Set<NodeJS.Timeout | undefined>(); // neither fired nor cleared
  readonly cluster: Cluster;
  readonly client: Client;
  private readonly elected = new Condition();
  private now = 1000;
  private began = this.now;
  private log: (Sent<unknown> & { call: object })[] = [];
  private readonly handlers = new Map<object, Handler<never>>();
  private readonly restore: (() => void)[] = [];

  static async start(t: TestContext, overrides: Partial<Settings> = {}): Promise<Nodes> {
    const nodes = new Nodes(t, overrides);
    await nodes.finish(nodes.cluster.metadata({}));
    return nodes;
  }

  private constructor(
    private readonly t: TestContext,
    overrides: Partial<Settings>,
  ) {
    this.replaceClockAndNetwork();
    const times = { connectTimeout: 5000, requestTimeout: 30_000, metadataAge: 60_000 };
    const settings: Partial<Settings> = {
      ...times,
      keepalive: 1e9,
      interceptors: [],
      onError: ignore,
      ...overrides,
    };
    this.cluster = new Cluster([{ host: '127.0.0.1', port: 1 }], settings as Settings);
    this.client = new Client(this.cluster);
    this.on(calls.hello, ({ magic }, port) => ({
      magic,
      nodeId: this.routes.get(port) ?? port,
      limits,
      mechanisms: [],
      brokerVersion: this.version,
    }));
    this.on(calls.initProducer, () => ({ producerId: 1n, producerEpoch: 0 }));
    this.on(calls.produce, () => stored);
    this.on(calls.metadata, (request) =>
      request.watchEpoch && this.holdsWatches ? this.watch(request) : this.metadata(request),
    );
  }

  private metadata({ names, ids }: MetadataRequest): object {
    return {
      metadataEpoch: BigInt(this.epoch),
      cursor: new Uint8Array(),
      brokers: [1, 2, 3].map((nodeId) => ({ nodeId, host: '127.0.0.1', port: nodeId })),
      topics: (ids.length ? [...this.cluster.topics.keys()] : names).map((name) => {
        const partitions = this.leaders.map((leader) => ({
          leader,
          leaderEpoch: this.epoch,
          replicas: [1, 2, 3],
        }));
        return { error: ok, name, topicId, partitions };
      }),
    };
  }

  private async watch(request: MetadataRequest): Promise<object> {
    const changed = (): boolean => this.epoch > Number(request.watchEpoch);
    await this.elected.within(1000, changed);
    return { ...this.metadata(request), sameLeaders: !changed(), silentNodes: [...this.gone] };
  }

  /** Changes the leaders, and responds to the waiting watches. */
  elect(leaders: number[]): void {
    this.leaders = leaders;
    this.epoch++;
    this.elected.notify();
  }

  private replaceClockAndNetwork(): void {
    const ask = this.ask.bind(this);
    this.t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
    // Unlike mock.method, this records no calls, which would make the tests slow.
    const replace = (object: object, name: string, value: unknown): void => {
      const original: unknown = Reflect.get(object, name);
      Reflect.set(object, name, value);
      this.restore.push(() => Reflect.set(object, name, original));
    };
    const { setTimeout: set, clearTimeout: clear } = globalThis;
    replace(globalThis, 'setTimeout', (fire: () => void, ms: number) => {
      const timer = set(() => {
        this.timers.delete(timer);
        fire();
      }, ms);
      this.timers.add(timer);
      return timer;
    });
    replace(globalThis, 'clearTimeout', (timer: NodeJS.Timeout | undefined) => {
      if (this.timers.delete(timer)) clear(timer);
    });
    replace(performance, 'now', () => this.now);
    replace(net, 'connect', () => new net.Socket());
    replace(timers, 'setTimeout', (ms: number, _: unknown, o?: { signal?: AbortSignal }) =>
      race(new Promise((resolve) => setTimeout(resolve, ms)), o?.signal),
    );
    replace(Connection.prototype, 'ask', function (this: Connection, call: object, request: never) {
      return optional(ask(this, call, request));
    });
    const { gone } = this;
    replace(Connection.prototype, 'tell', function (this: Connection) {
      if (!gone.has(nodeOf(this))) this.patience = Infinity;
    });
    syncBuiltinESMExports();
    this.t.after(async () => {
      // Many tests end with sends that are pending or have failed on purpose.
      await this.finish(this.client.close(0)).catch((e: unknown) => {
        if (PulseError.from(e).code !== 'SENDS_FAILED') throw e;
      });
      for (const restore of this.restore) restore();
    });
  }

  private ask(live: Connection, call: object, request: never): Promise<unknown> {
    const node = nodeOf(live);
    const id = -++live.lastId;
    this.log.push({ ms: this.ms, node, call, request });
    const failure = this.down.has(node) ? new PulseError('DISCONNECTED', 'down') : live.failure;
    const response = failure ?? this.handlers.get(call)?.(request, node);
    return new Promise((resolve, reject) => {
      live.listeners.set(id, reject); // for the end of the connection
      const respond = (result: unknown): void => {
        if (!result || this.gone.has(node)) return;
        setTimeout(() => {
          live.listeners.delete(id);
          live.patience = Infinity;
          (result instanceof PulseError ? reject : resolve)(result);
        }, 1);
      };
      if (response instanceof Promise) response.then(respond, reject);
      else respond(response);
    });
  }

  on<Request>(call: Call<Request, unknown>, handler: Handler<Request>): void {
    this.handlers.set(call, handler);
  }

  /** Assigns every partition of topic t to any member of a group. */
  assignAll(): void {
    const partitions = this.leaders.map((_, partition) => ({ partition, ownerEpoch: 1n }));
    const assignment = { version: 1n, topics: [{ name: 't', topicId, partitions }] };
    this.on(calls.joinGroup, () => ({ memberEpoch: 1n, assignment }));
    this.on(calls.leaveGroup, () => ok);
    this.on(calls.fetchOffsets, () => ({ items: [{ error: ok, committed: 0n, lastEpoch: -1 }] }));
    this.on(calls.commitOffset, ({ items }) => ({ items: items.map(() => ({ error: ok })) }));
  }

  /** Sends a push to every subscription. */
  push<Push>(write: (w: Writer, push: Push) => void, push: NoInfer<Push>): void {
    const w = new Writer();
    write(w, push);
    for (const live of this.cluster.dialer.connections('consume'))
      for (const [id, listener] of live.listeners) if (id > 0) listener(new Reader(w.done()));
  }

  get requestCount(): number {
    return this.log.length;
  }

  rejectOnNode1(call: object, failure: Failure): void {
    const usual = this.handlers.get(call);
    this.handlers.set(call, (request, node) =>
      node === 1 ? PulseError.refused(failure) : usual?.(request, node),
    );
  }

  /** Fails every such request with a code. Returns a function that ends the fault. */
  refuse(call: object, code: Code): () => void {
    const usual = this.handlers.get(call) ?? ignore;
    this.handlers.set(call, () => new PulseError(code, 'refused'));
    return () => this.handlers.set(call, usual);
  }

  get ms(): number {
    return Math.round(this.now - this.began);
  }

  /** Forgets the requests so far, and counts milliseconds from now. */
  resetLog(): void {
    this.log = [];
    this.began = this.now;
  }

  sent<Request>(call: Call<Request, unknown>): Sent<Request>[] {
    return this.log.filter((sent) => sent.call === call) as Sent<Request>[];
  }

  /** Advances the clock as synchronous work does, without firing timers. */
  block(ms: number): void {
    this.now += ms;
  }

  /** Advances the clock, and lets the client run before each step. */
  async run(ms: number): Promise<void> {
    for (; ms > 0; ms -= this.stepMs) {
      for (let i = 0; i < 3; i++) await timers.setImmediate();
      this.now += Math.min(ms, this.stepMs);
      this.t.mock.timers.tick(Math.min(ms, this.stepMs));
    }
  }

  /** Advances the clock until a promise is settled. */
  async finish<T>(promise: Promise<T>): Promise<T> {
    const state = { settled: false };
    void promise.catch(ignore).then(() => (state.settled = true));
    while (!state.settled) {
      if (this.ms > 60_000) throw new Error('expected to finish within a simulated minute');
      await this.run(this.stepMs);
    }
    return promise;
  }
}
