/** Ties sends to handler calls: "Sends from a handler" in docs/protocol/behaviour.md. */

import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import { setImmediate } from 'node:timers/promises';

import { PulseError, SendsFailedError } from '../errors.js';
import { type Delivery, warnOfFailedSend } from './delivery.js';
import type { Unreported } from './unreported.js';
import { Watched } from './watched.js';

const current = new AsyncLocalStorage<HandlerCall | undefined>();

/** Returns the call whose handler is running in this async context. */
export function runningCall(): HandlerCall | undefined {
  const call = current.getStore();
  return call?.returned ? undefined : call;
}

/** Runs a function whose sends belong to no call. */
export const outsideCall = <T>(work: () => T): T => current.run(undefined, work);

/** One send of a call. The call reports its failure in place of a flush or close. */
export class Send {
  error: unknown;
  accepted = false; // the producer has buffered the message
  received = false; // the handler has received the error before it returned

  constructor(
    private readonly sends: Sends,
    readonly topic: string,
    readonly unreported: Unreported,
  ) {}

  /** Notes that the producer has buffered the message. */
  follow(delivery: Delivery): void {
    this.accepted = true;
    this.sends.admitted();
    delivery.claim(this);
  }

  end(error: PulseError | undefined): void {
    this.error = error;
    this.sends.ended(error && this);
  }

  /** Ends the send if the producer fails before it has buffered the message. */
  awaitAdmission(admission: Promise<unknown>): void {
    if (this.accepted) return;
    admission.catch((error: unknown) => {
      if (this.accepted) return;
      this.error = error;
      this.sends.admitted();
      this.sends.ended(this);
    });
  }

  /** Returns the promise for the application, which doesn't have to await it. */
  watch<T>(start: () => Promise<T>): Promise<T> {
    return new Watched(start, (error) => {
      // The error is another one if a signal has ended the wait.
      if (error === this.error && !this.sends.returned) this.received = true;
    });
  }
}

/** The sends of one call. */
export class Sends {
  returned = false; // the handler has returned
  private queued = 0; // these wait for topic metadata or buffer space
  private pending = 0;
  private failed: Send[] | undefined; // from the first failure on
  private onBuffered: (() => void) | undefined;
  private onEnd: ((failure: Send | undefined) => void) | undefined;

  begin(topic: string, unreported: Unreported): Send {
    this.queued++;
    this.pending++;
    return new Send(this, topic, unreported);
  }

  admitted(): void {
    if (!--this.queued) this.onBuffered?.();
  }

  ended(failed: Send | undefined): void {
    if (failed) (this.failed ??= []).push(failed);
    if (!--this.pending) this.onEnd?.(this.firstUnreceived());
  }

  get succeeded(): boolean {
    return !this.pending && !this.failed?.length;
  }

  get buffered(): boolean {
    return !this.queued;
  }

  /** Waits until the producers have buffered the messages, so that their buffers limit a loop. */
  untilBuffered(): Promise<void> {
    return new Promise((resolve) => (this.onBuffered = resolve));
  }

  /**
   * Calls back once all sends have ended, with the first failed one whose error nobody has received.
   * Only one callback can wait at a time.
   */
  whenEnded(callback: (failure: Send | undefined) => void): void {
    if (this.pending) this.onEnd = callback;
    else callback(this.firstUnreceived());
  }

  /** Like `whenEnded`, with a promise. */
  failure(): Promise<Send | undefined> {
    return new Promise((resolve) => {
      this.whenEnded(resolve);
    });
  }

  private firstUnreceived(): Send | undefined {
    this.failed = this.failed?.filter((send) => !send.received);
    return this.failed?.[0];
  }

  /** Throws a producer's failures to a flush or close that the handler itself has called. */
  async report(producer: Unreported): Promise<void> {
    if (!this.failed?.length) return;
    await setImmediate(); // an error may be on its way to the handler
    const own = this.failed.filter((send) => send.unreported === producer && !send.received);
    this.failed = this.failed.filter((send) => send.unreported !== producer);
    if (own[0]) throw new SendsFailedError(own.length, own[0].topic, PulseError.from(own[0].error));
  }

  /** Makes the next flush or close report the failures, because they can't fail the call. */
  async leaveToProducers(): Promise<void> {
    const first = await this.failure();
    for (const { unreported, topic, error } of this.failed?.splice(0) ?? [])
      unreported.add(topic, PulseError.from(error), 1);
    if (first) warnOfFailedSend(first.topic, PulseError.from(first.error));
  }
}

/** One call of a handler. */
export class HandlerCall {
  sends: Sends | undefined; // from the first send on
  returned = false;

  beginSend(topic: string, unreported: Unreported): Send {
    return (this.sends ??= new Sends()).begin(topic, unreported);
  }

  /** Notes that the handler has returned. Returns its sends, unless all of them have succeeded. */
  end(): Sends | undefined {
    this.returned = true;
    if (this.sends) this.sends.returned = true;
    return this.sends?.succeeded ? undefined : this.sends;
  }
}

function enter(call: HandlerCall, handler: () => unknown): Promise<unknown> {
  current.enterWith(call);
  // A thenable may start its work in `then`, which must also run in the call's context.
  return Promise.resolve(handler());
}

/**
 * Starts each of a loop's calls in the async context in which this was created. That is cheaper than
 * `AsyncLocalStorage.run`, which copies the context when it enters and again when it leaves.
 */
export class CallScope {
  private readonly resource = new AsyncResource('PulseMQHandler');

  /** Runs a handler, whose sends belong to the call until that has ended. */
  run(call: HandlerCall, handler: () => unknown): Promise<unknown> {
    return this.resource.runInAsyncScope(enter, undefined, call, handler);
  }
}
