/** Follows a message through the Node streams that read from a consumer. */

import { Socket } from 'node:net';
import { Duplex, Readable, Writable } from 'node:stream';
import { setImmediate, setTimeout } from 'node:timers/promises';

/** A readable, writable or duplex stream. Node has no public list of a stream's destinations. */
type Stream = Partial<Duplex> & {
  _readableState?: { pipes?: Stream[] | Stream | null };
  _writableState?: { writelen?: number }; // the messages in the current write
};

const pollMsMax = 25;
/** A sink that keeps one message for this many milliseconds may be waiting for a second one. */
const stalledMs = 10_000;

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

const lengthOf = (s: Stream): number =>
  (s.writableLength ?? 0) + (passesOn(s) ? (s.readableLength ?? 0) : 0);

const destinations = (s: Stream): Stream[] => [s._readableState?.pipes ?? []].flat();

/** Returns whether a stream has a `data` listener besides its pipes. It may be asynchronous. */
const hasListener = (s: Stream): boolean =>
  passesOn(s) && (s.listenerCount?.('data') ?? 0) > destinations(s).length;

/**
 * Returns whether a stream's reader can take a message while it still works on the last one. A
 * sequential loop and a concurrent `map` look the same: both listen for `readable`.
 */
const hasHiddenReader = (s: Stream): boolean => passesOn(s) && !!s.listenerCount?.('readable');

/** The stream that reads from one loop, and all the streams that it is piped to. */
export class Downstream {
  private first: Stream | undefined;
  // A stream that fails is unpiped, so it has to be remembered until the next message.
  private readonly streams = new Set<Stream>();
  private searched = false;
  private warned = false;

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

  /** How many messages or bytes the streams are buffering or writing. */
  get length(): number {
    return this.all().reduce((sum, s) => sum + lengthOf(s), 0);
  }

  /**
   * How many messages have not been handed to the sink yet. It is undefined unless the loop feeds
   * one sink, either directly or through `Readable.from`.
   */
  get unwritten(): number | undefined {
    const [sink, ...others] = this.all().filter((s) => s._writableState);
    const writing = sink?._writableState?.writelen;
    if (!sink?.writableObjectMode || others.length || writing === undefined) return undefined;
    if (passesOn(sink) || this.hidden || this.hasListener || this.failed) return undefined;
    return this.length - writing;
  }

  /** Whether the streams have a reader that doesn't report when it has finished. */
  get hidden(): boolean {
    const all = this.all();
    return !all.length || all.some(hasHiddenReader);
  }

  /** Whether a `data` listener gets the messages. It may still be working on them. */
  get hasListener(): boolean {
    return this.all().some(hasListener);
  }

  /** Whether a stream was destroyed before it had ended. */
  get failed(): boolean {
    return this.all().some(
      (s) => s.errored ?? (s.destroyed && !s.readableEnded && !s.writableFinished),
    );
  }

  /** Whether the first stream has messages that no application code has seen. */
  get unseen(): boolean {
    return !(this.first instanceof Writable) && !!this.first?.readableLength;
  }

  /** Waits for the streams to process the last message. No event reports that, so it polls. */
  async outcome(warnAfterMs = stalledMs): Promise<'processed' | 'failed' | 'unknown'> {
    for (const began = performance.now(); ;) {
      const all = this.all();
      if (all.some((s) => s.errored ?? s.destroyed)) return 'failed';
      if (this.hidden) return 'unknown';
      const paused = all.some((s) => passesOn(s) && s.isPaused?.() && s.listenerCount?.('data'));
      if (!paused && !all.some(lengthOf)) return all.some(hasListener) ? 'unknown' : 'processed';
      const ms = performance.now() - began;
      if (ms > warnAfterMs) this.warnOfStall();
      if (ms < 1) await setImmediate();
      else await setTimeout(Math.min(ms / 8, pollMsMax), undefined, { ref: false });
    }
  }

  private warnOfStall(): void {
    if (this.warned) return;
    this.warned = true;
    process.emitWarning(
      'a piped stream gets no more messages until it has finished the current one; to write batches, use writeTo(), or set commitInterval to false and call commitRecord()',
      { code: 'PULSEMQ_STREAM_WAITING' },
    );
  }

  private all(): Stream[] {
    if (this.first) this.streams.add(this.first);
    for (const s of this.streams) {
      if (passesOn(s)) for (const to of destinations(s)) this.streams.add(to);
    }
    return [...this.streams];
  }
}
