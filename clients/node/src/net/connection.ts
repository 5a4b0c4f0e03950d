/** One connection to one broker: docs/protocol/framing.md and flow-control.md. */

import type { Socket } from 'node:net';

import { type Code, PulseError } from '../errors.js';
import { Fifo } from '../fifo.js';
import { type CreditPush, readCreditPush } from '../protocol/credit.js';
import type { FetchResponse } from '../protocol/fetch.js';
import type { HelloResponse } from '../protocol/hello.js';
import type { MetadataRequest } from '../protocol/metadata.js';
import { readPingRequest } from '../protocol/ping.js';
import { readFailure } from '../protocol/shared.js';
import { calls, commands } from '../protocol/tables.js';
import { isError } from '../thrown.js';
import { optional } from '../waiting.js';
import { Malformed, Reader, Writer } from '../wire.js';
import type { Keepalive } from './keepalive.js';

const clientVersion = '0.10.0';
const magic = 0x504d5131;
const headerBytes = 14;
const answerBit = 0x80;
const frameBytesMax = 64 << 20; // no broker sends more in one frame
// How much traffic a request may wait behind. Without a limit, a request that the broker has lost
// would never time out on a busy connection.
const aheadBytesMax = 64 << 20;

const endsConnection = new Set<Code>([
  'FRAME_TOO_LARGE',
  'HANDSHAKE_REQUIRED',
  'WINDOW_EXCEEDED',
  'TOO_MANY_CONNECTIONS',
  'CONNECTION_IDLE',
  'SLOW_CONSUMER',
  'LOGIN_ENDED',
]);

interface Layout<Request> {
  command: number;
  version: number;
  write: (w: Writer, m: Request) => void;
}

/** An entry of the generated table of calls. */
export interface Call<Request, Response> extends Layout<Request> {
  read: (r: Reader) => Response;
}

interface Pending {
  call: Call<never, unknown>;
  id: bigint;
  frame: Uint8Array;
  isWatch: boolean; // it leaves the window once it is written, because the broker holds it
  timeout: number;
  waited: number; // since it was sent, or since a transfer last made progress
  trafficStart: number; // the connection's traffic when it was sent
  chunks: Uint8Array[]; // of an answer in several frames
  resolve(answer: unknown): void;
  reject(error: PulseError): void;
}

/** Sends requests in the order of their asking. It ends once, and tells every request why. */
export class Connection {
  hello!: HelloResponse;
  failure: PulseError | undefined;
  /** The timer that renews the token. */
  renewal: NodeJS.Timeout | undefined;
  /** Whether the token function was called and has not returned a token. */
  awaitingToken = false;
  onEnd: (() => void) | undefined;
  lastId = 0n;
  /** The milliseconds that the broker has left to show that it is alive. */
  patience = Infinity;
  /** Who takes the pushes of a subscription, and at last why the connection has ended. */
  readonly listeners = new Map<bigint, (push: Reader | PulseError) => void>();
  private readonly pending = new Map<bigint, Pending>();
  private readonly backlog = new Fifo<Pending>(); // waits for the window, in order
  private window: CreditPush = { windowBytes: 0n, windowRequests: 1 };
  private unansweredRequests = 0;
  private unansweredBytes = 0;
  private requestBytesMax = frameBytesMax;
  private input: Buffer[] = [];
  private missing = headerBytes; // bytes that input lacks of a header or frame
  private greeted = false; // until then, the connect timeout applies and a PING is not allowed
  private silence = 0;
  private uploading = false; // a CREDIT has arrived: that is how a broker reports a slow upload
  private traffic = 0; // bytes of all received frames and completed requests
  private readonly watcher: NodeJS.Timeout;

  constructor(
    private readonly socket: Socket,
    private readonly peer: string,
    private readonly times: { keepalive: Keepalive; requestTimeout: number },
  ) {
    socket.setNoDelay(true);
    socket.on('data', (data: Buffer) => {
      this.read(data);
    });
    socket.on('error', (error) => {
      this.disconnect(error);
    });
    socket.on('close', () => {
      this.disconnect('the broker closed the connection');
    });
    this.watcher = setInterval(() => {
      this.watch();
    }, times.keepalive.tick).unref();
  }

  async greet(clientName: string): Promise<void> {
    const known = Object.values(commands).map((c) => ({ ...c, command: c.number }));
    this.hello = await this.ask(calls.hello, { magic, clientName, clientVersion, commands: known });
    if (this.hello.magic !== magic) throw new Malformed('the server is not a PulseMQ broker');
    this.greeted = true;
    this.requestBytesMax = this.hello.limits.frameBytesMax;
  }

  /**
   * Sends a request as soon as the window has room, whether its answer is awaited or not. wait is
   * what the broker may take on top of the request timeout, as a long poll does.
   */
  ask<Request, Response>(
    call: Call<Request, Response>,
    request: NoInfer<Request>,
    wait = 0,
  ): Promise<Response> {
    const id = ++this.lastId;
    const answer = new Promise<Response>((resolve, reject) => {
      if (this.failure) throw this.failure;
      const frame = encode(call, id, request);
      if (frame.length - 4 > this.requestBytesMax) {
        const code = call.command === calls.produce.command ? 'BATCH_TOO_LARGE' : 'FRAME_TOO_LARGE';
        throw new PulseError(
          code,
          `the request is ${frame.length} bytes; the limit is ${this.requestBytesMax}`,
        );
      }
      const timeout = this.times.requestTimeout + wait;
      this.backlog.push({
        call,
        id,
        frame,
        isWatch:
          call.command === calls.metadata.command && !!(request as MetadataRequest).watchEpoch,
        timeout,
        waited: 0,
        trafficStart: 0,
        chunks: [],
        resolve,
        reject,
      });
      this.flush();
    });
    return optional(answer);
  }

  /** Sends what is outside of the window, and ignores any answer. */
  tell<Request>(layout: Layout<Request>, request: Request, id = ++this.lastId): void {
    if (!this.failure) this.socket.write(encode(layout, id, request));
  }

  private flush(): void {
    for (let next; (next = this.backlog.first);) {
      const full = this.unansweredBytes + next.frame.length > this.window.windowBytes;
      // A request alone may be larger than the window.
      const count = this.unansweredRequests;
      if (count && (full || count >= this.window.windowRequests)) return;
      this.backlog.shift();
      this.pending.set(next.id, next);
      next.trafficStart = this.traffic;
      this.countInWindow(next, 1);
      this.write(next.frame);
    }
  }

  private countInWindow({ isWatch, frame }: Pending, change: 1 | -1): void {
    if (isWatch) return;
    this.unansweredRequests += change;
    this.unansweredBytes += change * frame.length;
  }

  /** Requests that are made together share one system call. */
  private write(frame: Uint8Array): void {
    if (!this.socket.writableCorked) {
      this.socket.cork();
      void Promise.resolve().then(() => {
        this.socket.uncork();
      });
    }
    this.socket.write(frame);
  }

  private read(data: Buffer): void {
    this.silence = 0;
    this.patience = Infinity;
    this.input.push(data);
    if ((this.missing -= data.length) > 0) return;
    let rest = this.input.length > 1 ? Buffer.concat(this.input) : data;
    try {
      while (!this.failure) {
        const size = rest.length < headerBytes ? headerBytes : rest.readUInt32BE(0) + 4;
        if (size < headerBytes || size - 4 > frameBytesMax) {
          throw new Malformed(`invalid frame length ${size}; is this a PulseMQ broker?`);
        }
        if ((this.missing = size - rest.length) > 0) break;
        const payload = new Reader(rest.subarray(headerBytes, size));
        this.receive(rest.readUInt8(5), rest.readBigUInt64BE(6), payload);
        this.traffic += size;
        rest = rest.subarray(size);
      }
    } catch (e) {
      this.disconnect(e);
    }
    this.input = rest.length ? [rest] : [];
    this.flush();
  }

  private receive(command: number, id: bigint, r: Reader): void {
    const pending = this.pending.get(id);
    switch (command) {
      case commands.PING.number:
        this.tell({ ...calls.ping, command: command | answerBit }, readPingRequest(r), id);
        break;
      case commands.CREDIT.number:
        this.window = readCreditPush(r);
        this.uploading = true;
        break;
      case commands.DELIVER.number | answerBit:
      case commands.LEASED.number | answerBit:
        this.listeners.get(id)?.(r);
        break;
      case commands.ERROR.number | answerBit: {
        const refusal = PulseError.refused(readFailure(r));
        if (id === 0n || endsConnection.has(refusal.code)) throw refusal;
        if (pending) this.finish(pending).reject(refusal);
        break;
      }
      default:
        if (pending) this.answered(pending, command ^ answerBit, r);
    }
  }

  private answered(pending: Pending, command: number, r: Reader): void {
    if (command !== pending.call.command)
      throw new Malformed(`unexpected response for command ${command}`);
    const answer = pending.call.read(r);
    r.done();
    // Here, since a CREDIT may be the next frame.
    if (pending.call === calls.hello) this.window = answer as HelloResponse;
    if (pending.call === calls.fetch) {
      const fetched = answer as FetchResponse;
      pending.chunks.push(fetched.batches);
      if (fetched.more) return;
      if (pending.chunks.length > 1) fetched.batches = Buffer.concat(pending.chunks);
    }
    this.finish(pending).resolve(answer);
  }

  private finish(pending: Pending): Pending {
    this.pending.delete(pending.id);
    this.countInWindow(pending, -1);
    this.traffic += pending.frame.length;
    return pending;
  }

  /** Time is counted in steps: an event loop that was blocked is not the broker's fault. */
  private watch(): void {
    const { interval: keepalive, tick } = this.times.keepalive;
    // A slow transfer restarts the timeouts, because any request may be waiting behind it.
    const progress = this.uploading || (this.input.length > 0 && this.silence === 0);
    this.uploading = false;
    if (this.silence >= 3 * keepalive) this.disconnect('no data received');
    if (this.silence >= keepalive) this.tell(calls.ping, { opaque: 0n });
    if (this.greeted) this.silence += tick;
    if (this.patience <= 0) this.giveUp();
    this.patience -= tick;
    for (const pending of this.pending.values()) {
      if (progress && this.traffic - pending.trafficStart < aheadBytesMax) pending.waited = 0;
      if (pending.waited > pending.timeout) this.disconnect('a request timed out');
      pending.waited += tick;
    }
  }

  giveUp(): void {
    this.disconnect('the broker stopped responding');
  }

  /** Sends a PING, and ends the connection unless something arrives in time. */
  giveUpUnlessHeard(ms: number): void {
    this.patience = Math.min(this.patience, ms);
    this.tell(calls.ping, { opaque: 0n });
  }

  private disconnect(cause: unknown): void {
    const reason = String(isError(cause) && 'errors' in cause ? cause.errors : cause);
    this.end(new PulseError('DISCONNECTED', `${this.peer}: ${reason}`, cause));
  }

  /** Ends the connection; the first cause stays. */
  end(failure: PulseError): void {
    if (this.failure) return;
    this.failure = failure;
    clearInterval(this.watcher);
    clearTimeout(this.renewal);
    this.socket.destroy();
    this.onEnd?.();
    for (const pending of this.pending.values()) pending.reject(failure);
    while (this.backlog.first) this.backlog.shift()?.reject(failure);
    for (const listener of this.listeners.values()) listener(failure);
    for (const all of [this.pending, this.listeners]) all.clear();
  }
}

function encode<Request>(layout: Layout<Request>, id: bigint, request: Request): Uint8Array {
  const w = new Writer();
  w.u32(0);
  w.u8(layout.version);
  w.u8(layout.command);
  w.u64(id);
  layout.write(w, request);
  const frame = w.done();
  frame.writeUInt32BE(frame.length - 4);
  return frame;
}
