/** Work queues, in which each job goes to one worker and is acked individually. */

import { finished, type Writable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';

import { withDefaults } from '../defaults.js';
import { PulseError } from '../errors.js';
import { checkOptions, rejectGenerated, rejectGenerator } from '../known-options.js';
import { Member } from '../member.js';
import type { Cluster } from '../net/cluster.js';
import type { Abortable, QueueOptions } from '../options.js';
import { iterateUntil, Pipeable, pipeableLoop } from '../pipeable.js';
import { CallScope, HandlerCall, outsideCall, type Sends } from '../produce/handler-sends.js';
import { GroupKind } from '../protocol/join-group.js';
import { Settlement } from '../protocol/settle.js';
import { calls } from '../protocol/tables.js';
import { isError } from '../thrown.js';
import { advice, unfinishedError } from '../unfinished.js';
import { Condition, ignore, race, turnMax } from '../waiting.js';
import { Leases } from './leases.js';
import type { QueueMessage } from './message.js';
import { reasonFor } from './reason.js';

/** How long a job waits for a worker that can decode it. */
const undecodableSnoozeMs = 60_000;

type Handler = (message: QueueMessage) => unknown;

/** A worker in a queue group. Use `handle`, `poll` or a `for await` loop. */
export class QueueConsumer extends Pipeable<QueueMessage> {
  private readonly leases: Leases;
  private readonly member: Member;
  private failure: PulseError | undefined;
  private turnEnds = 0;
  private ending: Promise<void> | undefined;

  /** @internal */
  constructor(
    private readonly cluster: Cluster,
    group: string,
    topics: string[],
    options: QueueOptions,
    idle = false, // it joins the group, but never leases a job
  ) {
    super();
    const defaults = { start: 'earliest', concurrency: 1, handleTimeout: 3_600_000 } as const;
    const filled = { ...withDefaults(options, defaults), ...(idle && { prefetch: 0 }) };
    this.leases = new Leases(cluster, filled, (error) => {
      this.member.fail(error);
    });
    this.member = new Member(cluster, { group, kind: GroupKind.queue, topics }, options, {
      apply: (given) => {
        if (!this.ending && !this.failure) this.leases.assign(given, this.member);
      },
      loseAll: (failure) => {
        this.failure ??= failure;
        this.leases.stop();
      },
      report: this.leases.report.bind(this.leases),
    });
    cluster.users.add(this);
  }

  /**
   * Waits for a job, which you must then settle. It returns no job if the consumer is closed or the
   * signal aborts.
   */
  async poll(options: Abortable = {}): Promise<QueueMessage | undefined> {
    checkOptions.pollJob(options);
    const { signal } = options;
    if (performance.now() > this.turnEnds) {
      await setImmediate(); // for outcomes and heartbeats, if the application never waits
      this.turnEnds = performance.now() + turnMax;
    }
    while (!this.ending && !signal?.aborted) {
      const error = this.leases.errors.shift() ?? this.failure;
      if (error) throw error;
      const message = this.leases.take();
      if (message) {
        this.cluster.received(message.record, this.member.join.group);
        return message;
      }
      await this.leases.waitForJob(signal).catch(ignore);
    }
    if (this.leases.ready.size) this.leases.arrived.notify(1); // this call may have been woken for it
    return undefined;
  }

  [Symbol.asyncIterator](): AsyncGenerator<QueueMessage, void> {
    return this.messages();
  }

  /**
   * Iterates over jobs. Settle each job before the next iteration. Otherwise the loop throws
   * UNFINISHED, and the job is retried. If the loop exits early, its unsettled job is retried too.
   *
   * To settle jobs later, as in a stream, set `autoAck` to false. The loop then works like `poll`.
   */
  messages(options: Abortable & { autoAck?: boolean } = {}): AsyncGenerator<QueueMessage, void> {
    checkOptions.messages(options);
    const manual = options.autoAck === false;
    return pipeableLoop(
      (signal) => (manual ? this.pollingLoop({ signal }) : this.checkingLoop({ signal })),
      options.signal,
    );
  }

  /** @internal */
  [iterateUntil](signal: AbortSignal | undefined): AsyncIterable<QueueMessage> {
    return this.messages({ signal });
  }

  private async *pollingLoop(options: Abortable): AsyncGenerator<QueueMessage, void> {
    for (let message; (message = await this.poll(options));) yield message;
  }

  private async *checkingLoop(options: Abortable): AsyncGenerator<QueueMessage, void> {
    for (let message; (message = await this.poll(options));) {
      this.leases.running.add(message);
      let reason = 'the worker exited its loop';
      try {
        yield message;
        if (message.unfinished && !this.ending && !options.signal?.aborted) {
          const error = unfinishedError(message.record, message.record.offset, advice.job);
          reason = error.message;
          throw error;
        }
      } finally {
        this.leases.running.delete(message);
        message.leave(this.report, reason);
      }
    }
  }

  /**
   * Calls a handler for each job, up to `concurrency` at a time, until the consumer is closed or
   * the signal aborts. Unless the handler settles the job itself, the job is acked when the handler
   * has returned and its sends are stored. It is retried if the handler throws, or if a send fails
   * whose error the handler hasn't caught before it returned.
   *
   * The broker gets up to 1 KiB of a failed job's error and stack trace, and `onError` gets the
   * error. An UNDECODABLE job is retried every minute if there is no dead-letter topic.
   *
   * Temporary errors are logged, and don't end the loop. After an error that ends the worker, this
   * waits for the running handlers and rejects.
   */
  async handle(
    handler: (message: QueueMessage) => unknown,
    options: Abortable = {},
  ): Promise<void> {
    rejectGenerator(handler);
    checkOptions.handle(options);
    const slots = Array.from({ length: this.leases.options.concurrency }, () =>
      outsideCall(() => this.work(handler, options.signal)),
    );
    for (const result of await Promise.allSettled(slots))
      if (result.status === 'rejected') throw result.reason;
  }

  /** Handles one job at a time. It returns once the sends of its calls have ended too. */
  private async work(handler: Handler, signal: AbortSignal | undefined): Promise<void> {
    const { leases, cluster } = this;
    const options = { signal };
    const scope = new CallScope();
    const sendsEnded = new Condition();
    let sending = 0;
    try {
      for (;;) {
        let message: QueueMessage | undefined;
        try {
          message = await this.poll(options);
        } catch (e) {
          if (this.failure || !PulseError.from(e).temporary) throw e;
          continue; // it is already logged
        }
        if (!message) return;
        const pulsemqCall = async (): Promise<void> => {
          rejectGenerated(await handler(message));
        };
        const { record } = message;
        const call = new HandlerCall();
        leases.running.add(message);
        try {
          await scope.run(call, () => cluster.process(record, this.member.join.group, pulsemqCall));
        } catch (e) {
          void call.end()?.leaveToProducers();
          await this.fail(message, e, pulsemqCall.name);
          leases.running.delete(message);
          continue;
        }
        const sends = call.end();
        if (sends) {
          sending++;
          void this.awaitSends(message, sends).then(() => {
            if (!--sending) sendsEnded.notify();
          });
          if (!sends.buffered) await sends.untilBuffered();
        } else {
          message.settle(Settlement.ack, this.report);
          leases.running.delete(message);
        }
      }
    } finally {
      await sendsEnded.until(() => !sending);
    }
  }

  /** Settles a job whose handler has returned, once its sends have ended. */
  private async awaitSends(message: QueueMessage, sends: Sends): Promise<void> {
    const { leases } = this;
    if (message.settled) {
      leases.running.delete(message);
      void sends.leaveToProducers();
      return;
    }
    leases.sending++;
    leases.grantSoon();
    await this.settleAfter(message, sends);
    leases.sending--;
    leases.running.delete(message);
  }

  private async settleAfter(message: QueueMessage, sends: Sends): Promise<void> {
    const failure = await sends.failure();
    if (!failure) message.settle(Settlement.ack, this.report);
    else if (message.settled) await sends.leaveToProducers();
    else await this.fail(message, failure.error, this.settleAfter.name);
  }

  /** Retries a job whose call has failed. Its stack trace ends at the function named `caller`. */
  private async fail(message: QueueMessage, e: unknown, caller: string): Promise<void> {
    message.abortTransaction(); // the handler may not have awaited it
    if (await this.wouldSkip(message, e))
      message.settle(Settlement.release, this.report, undecodableSnoozeMs);
    else message.settle(Settlement.nack, this.report, 0, reasonFor(e, caller));
    this.report(isError(e) ? e : PulseError.from(e));
  }

  /**
   * Writes jobs to an object-mode stream, up to `concurrency` at a time, and acks each job when its
   * write has finished. If the stream fails or ends, its unfinished jobs are retried and this call
   * rejects. Otherwise it runs as long as `handle` does. It doesn't end the stream.
   *
   * The sink must await its sends before it calls a write's callback.
   */
  async writeTo(sink: Writable, options: Abortable = {}): Promise<void> {
    checkOptions.writeTo(options);
    if (!sink.writableObjectMode) {
      throw new TypeError(
        'writeTo() needs a stream in object mode, but got a byte stream; create it with objectMode: true, or write each job in handle()',
      );
    }
    const broken = new AbortController();
    const stopWatching = finished(sink, { readable: false }, (error) => {
      broken.abort(error ?? new Error('the stream ended while the worker was writing to it'));
    });
    const write = promisify((job: QueueMessage, done: (error?: Error | null) => void) =>
      sink.write(job, done),
    );
    const handler = async (job: QueueMessage): Promise<void> => {
      try {
        // A stream starts a buffered write in the async context of another job's call.
        const shared = this.leases.options.concurrency > 1;
        await race(shared ? outsideCall(() => write(job)) : write(job), broken.signal);
      } catch (e) {
        broken.abort(e); // otherwise, every later job would use up its attempts
        throw e;
      }
    };
    const signal = AbortSignal.any([broken.signal, options.signal ?? broken.signal]);
    try {
      await this.handle(handler, { signal });
      broken.signal.throwIfAborted();
    } finally {
      if (!broken.signal.aborted) stopWatching(); // a failed stream may have yet to emit its error
    }
  }

  /** Returns whether a nack would make the group skip a job that it cannot decode. */
  private async wouldSkip(message: QueueMessage, e: unknown): Promise<boolean> {
    if (!message.last || !(e instanceof PulseError && e.code === 'UNDECODABLE')) return false;
    const { group } = this.member.join;
    const settings = await this.cluster
      .any()
      .then((live) => live.ask(calls.describeQueueConfig, { group }))
      .catch(ignore);
    if (!settings) return true;
    const own = settings.configs.find(({ key }) => key === 'dead.letter.topic')?.value ?? '@topic';
    if (own !== '@topic' && own !== message.record.topic) return !own;
    const request = { name: message.record.topic, topicId: '0'.repeat(32) };
    const asked = this.cluster.any().then((live) => live.ask(calls.describeTopic, request));
    const found = await asked.catch(ignore);
    return !found?.configs.some(({ key, value }) => key === 'dead.letter.topic' && value);
  }

  private readonly report = (error: Error | undefined): void => {
    if (error) this.cluster.settings.onError(error);
  };

  /**
   * Releases prefetched jobs, waits for the running ones to finish, and leaves the group. A job
   * that is still in a handler or loop at the timeout is released without counting an attempt. For
   * an unsettled job from `poll`, the attempt counts. Either job's `signal` aborts.
   */
  close(timeout = 30_000): Promise<void> {
    return (this.ending ??= this.end(performance.now() + timeout));
  }

  private async end(deadline: number): Promise<void> {
    await this.leases.close(deadline);
    await this.member.close(deadline);
    this.cluster.users.delete(this);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
