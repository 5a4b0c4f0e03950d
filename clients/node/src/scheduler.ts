/** Delayed messages and recurring schedules. */

import { withDefaults } from './defaults.js';
import { PulseError } from './errors.js';
import { checkOptions } from './known-options.js';
import { Rotation } from './net/admin-requests.js';
import type { Cluster } from './net/cluster.js';
import type { Call } from './net/connection.js';
import { CatchUp } from './protocol/alter-schedule.js';
import type { RecurringSchedule, ScheduledMessage } from './protocol/shared.js';
import { calls } from './protocol/tables.js';
import { addAttributes, checkId, schedulePrefix } from './records/attributes.js';
import { ownHeaders } from './records/headers.js';
import type { ConsumerRecord, Data, SendOptions } from './records/record.js';

const catchUps = ['latest', 'all', 'none'] as const;

export interface ScheduleOptions extends Pick<
  SendOptions,
  'key' | 'headers' | 'partition' | 'priority'
> {
  /** An IANA time zone name. Default: UTC. */
  timeZone?: string;
  /** Which of the runs missed during downtime are delivered. Default: 'latest'. */
  catchUp?: keyof typeof CatchUp;
}

/** A delayed message that is not due yet. If it has no partition, its key selects one. */
export interface WaitingRecord extends Pick<ConsumerRecord, 'key' | 'value' | 'headers'> {
  due: Date;
  partition: number | null;
}

/** A recurring schedule and its next message. */
export interface Schedule extends Required<Pick<ScheduleOptions, 'timeZone' | 'catchUp'>> {
  name: string;
  cron: string;
  next: WaitingRecord;
}

/** One page of a topic's delayed messages. */
export interface Scheduled {
  /** The total number of delayed messages. It may briefly include canceled ones. */
  waiting: bigint;
  records: WaitingRecord[];
  /** Identifies the next page. It is null on the last page. */
  cursor: Uint8Array | null;
  /** The recurring schedules. Only the first page has them. */
  schedules: Schedule[];
}

const bytes = (data?: Data): Buffer => Buffer.from(data ?? '');

const waiting = (m: ScheduledMessage): WaitingRecord => ({
  due: new Date(Number(m.dueMs)),
  partition: m.partition < 0 ? null : m.partition,
  key: m.key.length ? bytes(m.key) : null,
  value: bytes(m.value),
  headers: m.headers.map((h) => [bytes(h.key).toString(), bytes(h.value)]),
});

function encode(
  name: string,
  cron: string,
  value: Data,
  options: ScheduleOptions,
): RecurringSchedule {
  const { key, partition = -1, priority = 0, ...rest } = options;
  const { timeZone, catchUp } = withDefaults(rest, { timeZone: '', catchUp: 'latest' });
  const listed = addAttributes(ownHeaders(options), { priority });
  const headers = listed.map(([k, v]) => ({ key: bytes(k), value: bytes(v) }));
  const message = { dueMs: 0n, partition, key: bytes(key), value: bytes(value), headers };
  return { name, cron, timeZone, catchUp: CatchUp[catchUp], message };
}

/**
 * Manages one topic's delayed messages and schedules. Calls are retried until the request timeout.
 */
export class Scheduler {
  /** @internal */
  constructor(
    private readonly cluster: Cluster,
    private readonly topic: string,
  ) {}

  /** Cancels the messages that are not due yet and have one of the keys (up to 1,000). */
  cancelByKey(...keys: (Uint8Array | string)[]): Promise<void> {
    return this.cancel(false, keys);
  }

  /** Cancels the messages that are not due yet and have one of the IDs (up to 1,000). */
  async cancelById(...ids: string[]): Promise<void> {
    for (const id of ids) checkId(id);
    await this.cancel(true, ids);
  }

  private async cancel(byId: boolean, values: Data[]): Promise<void> {
    const matches = values.map((value) => ({ byId, value: bytes(value) }));
    if (matches.length) await this.ask(calls.cancelScheduled, { matches, timeoutMs: 0 });
  }

  /**
   * Returns a page of up to 1,000 delayed messages, sorted by delivery time. A limit of 0 does not
   * require the consume permission.
   */
  async describe(limit = 100, cursor?: Uint8Array): Promise<Scheduled> {
    if (!(await this.inUse())) return { waiting: 0n, records: [], cursor: null, schedules: [] };
    const request = { messagesMax: limit, cursor: bytes(cursor) };
    const page = await this.ask(calls.describeScheduled, request);
    return {
      waiting: page.waiting,
      records: page.messages.map(waiting),
      cursor: page.cursor.length ? page.cursor : null,
      schedules: page.schedules.map(({ message, catchUp, ...rest }) => ({
        ...rest,
        catchUp: catchUps[catchUp] ?? 'latest',
        next: waiting(message),
      })),
    };
  }

  /**
   * Creates or replaces a cron schedule and returns its next run time. That time changes only with
   * the expression or time zone, so every instance of an application can call this at startup.
   */
  async setSchedule(
    name: string,
    cron: string,
    value: Uint8Array | string,
    options: ScheduleOptions = {},
  ): Promise<Date> {
    checkOptions.setSchedule(options);
    const request = { remove: false, schedule: encode(name, cron, value, options), timeoutMs: 0 };
    return new Date(Number((await this.ask(calls.alterSchedule, request)).nextDueMs));
  }

  /** Deletes a recurring schedule and returns whether it existed. */
  async deleteSchedule(name: string): Promise<boolean> {
    const request = { remove: true, schedule: encode(name, '', null, {}), timeoutMs: 0 };
    return (await this.inUse()) && (await this.ask(calls.alterSchedule, request)).existed;
  }

  /** Says whether the schedule topic exists, without making it as METADATA would. */
  private inUse(): Promise<boolean> {
    const request = { name: schedulePrefix + this.topic, topicId: '0'.repeat(32) };
    return new Rotation(this.cluster).read(async (live) => {
      try {
        await live.ask(calls.describeTopic, request);
        return true;
      } catch (e) {
        if (!['UNKNOWN_TOPIC', 'INVALID_NAME'].includes(PulseError.from(e).code)) throw e;
        await this.cluster.topic(this.topic, true);
        return false;
      }
    });
  }

  private ask<Q, A>(
    call: Call<Q, A>,
    request: NoInfer<Omit<Q, 'topicId' | 'partition'>>,
  ): Promise<A> {
    const place = { topic: schedulePrefix + this.topic, partition: 0 };
    return this.cluster.askPartition(call, place, request);
  }
}
