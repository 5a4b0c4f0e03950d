/** Follows a message through the Node streams that read from a consumer. */

import { Socket } from 'node:net';
import { Duplex, Readable, Writable } from 'node:stream';
import { setImmediate, setTimeout } from 'node:timers/promises';

/** A readable, writable or duplex stream. Node has no public list of a stream's destinations. */
type Stream = Partial<Duplex> & { _readableState?: { pipes?: Stream[] | Stream | null } };

const pollMsMax = 25;

/** The methods with which `Readable.from` and `pipeline` put an iterator's value into a stream. */
const entrances = [
  [Readable.prototype, 'push'],
  [Writable.prototype, 'write'],
  [Duplex.prototype, 'write'],
] as const;

const expected = new Map<unknown, (stream: Stream) => void>();

/**
 * Reports the stream that receives a message. Node doesn't tell an iterator which stream reads it,
 * so the entrances are wrapped for one turn of the event loop, and then restored.
 */
function findReceiver(message: unknown, found: (stream: Stream) => void): void {
  if (expected.set(message, found).size > 1) return;
  const restorers = entrances.map(([prototype, name]) => {
    const original = Reflect.get(prototype, name) as (...args: unknown[]) => unknown;
    function wrapper(this: Stream, ...args: unknown[]): unknown {
      expected.get(args[0])?.(this);
      return original.apply(this, args);
    }
    Reflect.set(prototype, name, wrapper);
    return () => Reflect.get(prototype, name) === wrapper && Reflect.set(prototype, name, original);
  });
  void setImmediate().then(() => {
    for (const restore of restorers) restore();
    expected.clear();
  });
}

/** A socket's readable side has its peer's data, not the messages that were written to it. */
const passesOn = (s: Stream): boolean => !!s._readableState && !(s instanceof Socket);

const isBuffering = (s: Stream): boolean =>
  !!s.writableLength || (passesOn(s) && !!s.readableLength);

const destinations = (s: Stream): Stream[] => [s._readableState?.pipes ?? []].flat();

/** For each watched stream, whether one of its `data` listeners has returned a promise. */
const returnedPromise = new WeakMap<Stream, boolean>();

/** Replaces one stream's `emit`, because Node's discards the results of listeners. */
function watchListeners(s: Stream): void {
  if (!passesOn(s) || returnedPromise.has(s)) return;
  returnedPromise.set(s, false);
  const stream = s as Readable;
  const emit = stream.emit.bind(stream);
  stream.emit = (event: string | symbol, ...args: unknown[]): boolean => {
    if (event !== 'data') return emit(event, ...args);
    destinations(s).forEach(watchListeners); // they may have just been piped
    const listeners = stream.rawListeners(event);
    for (const listener of listeners) {
      const result = Reflect.apply(listener, s, args) as { then?: unknown } | null | undefined;
      if (typeof result?.then === 'function') returnedPromise.set(s, true);
    }
    return listeners.length > 0;
  };
}

/**
 * Returns whether a stream's reader can take a message while it still works on the last one. A
 * sequential loop and a concurrent `map` look the same: both listen for `readable`.
 */
const hasHiddenReader = (s: Stream): boolean =>
  passesOn(s) && (!!s.listenerCount?.('readable') || !!returnedPromise.get(s));

/** The stream that reads from one loop, and all the streams that it is piped to. */
export class Downstream {
  private first: Stream | undefined;
  // A stream that fails is unpiped, so it has to be remembered until the next message.
  private readonly streams = new Set<Stream>();
  private searched = false;

  /** Must be called just before the stream receives each message. */
  follow(message: unknown): void {
    if (!this.searched)
      findReceiver(message, (stream) => {
        this.first ??= stream;
        this.all();
      });
    this.searched = true;
    this.streams.clear();
    this.all();
  }

  get buffering(): boolean {
    return this.all().some(isBuffering);
  }

  /** Waits for the streams to process the last message. No event reports that, so it polls. */
  async outcome(): Promise<'processed' | 'failed' | 'unknown'> {
    for (const began = performance.now(); ;) {
      const all = this.all();
      if (all.some((s) => s.errored ?? s.destroyed)) return 'failed';
      if (!all.length || all.some(hasHiddenReader)) return 'unknown';
      const paused = all.some((s) => passesOn(s) && s.isPaused?.() && s.listenerCount?.('data'));
      if (!paused && !all.some(isBuffering)) return 'processed';
      const ms = performance.now() - began;
      if (ms < 1) await setImmediate();
      else await setTimeout(Math.min(ms / 8, pollMsMax), undefined, { ref: false });
    }
  }

  private all(): Stream[] {
    if (this.first) this.streams.add(this.first);
    for (const s of this.streams) {
      watchListeners(s);
      if (passesOn(s)) for (const to of destinations(s)) this.streams.add(to);
    }
    return [...this.streams];
  }
}
