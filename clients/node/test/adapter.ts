// The adapter for the conformance kit: clients/conformance/README.md.
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

import * as pulsemq from 'pulsemq';

/** A request. Its names are in camel case, so that most of them are options as they are. */
type Fields = pulsemq.ConnectOptions &
  pulsemq.ProducerOptions &
  pulsemq.GroupOptions &
  pulsemq.QueueOptions &
  pulsemq.Attributes &
  Record<'name' | 'cron' | 'value', string> &
  Record<'brokers' | 'client' | 'topic' | 'group' | 'values' | 'setting' | 'secret', string> &
  Partial<Record<'key' | 'headers' | 'config' | 'ca' | 'cert' | 'certKey' | 'user', string>> &
  Record<'partition' | 'partitions' | 'offset' | 'before' | 'timestamp' | 'delay', number> & {
    full?: 'refuse';
    reuse?: 'true';
    unobserved?: 'true';
    callbacks?: 'throw' | 'throw_on_revoke';
    decode?: 'json';
    autoCommit?: 'false';
    assignDelay?: number;
    replyTo?: string;
    hold?: 'true';
    offsets: string | number;
    via?: string;
    to: string;
    observe?: 'true';
    giveUpAfter?: number;
    ack?: 'true';
    batches?: 'true';
    limit: number;
    count: number;
    wait?: number;
    at: pulsemq.Start;
    as: 'ack' | 'nack' | 'reject' | 'release' | 'extend' | 'snooze';
    reason?: string;
    from: string;
    transactionTimeout?: number;
  };

type AckIn = (tx: pulsemq.Transaction) => Promise<void>;

type Verbs = Record<string, ((f: Fields) => unknown) | undefined>;

// The scenarios cause many of the SDK's warnings on purpose.
process.removeAllListeners('warning').on('warning', (warning: NodeJS.ErrnoException) => {
  if (!warning.code?.startsWith('PULSEMQ_')) console.error(warning);
});

const objects = new Map<string, Verbs>();

const decode = (text = 'null'): Buffer | null =>
  text === 'null' ? null : Buffer.from(text.slice(1), 'hex');
const encode = (data: Buffer | null): string => (data ? `x${data.toString('hex')}` : 'null');
const pairs = (text?: string): [string, string][] =>
  text?.split(',').map((pair) => pair.split(':') as [string, string]) ?? [];
const errorName = (e: unknown): string => (e instanceof pulsemq.PulseError ? e.code : 'OTHER');

/** The fields that are not options of the call that a request makes. */
const notOptions = new Set(
  `brokers client topic group values value cron name reuse unobserved full callbacks decode autoCommit
  assignDelay ca cert certKey user secret heartbeatConnection`.split(/\s+/),
);

const optionsIn = (f: Fields): object =>
  Object.fromEntries(Object.entries(f).filter(([name]) => !notOptions.has(name)));

function show(r: pulsemq.ConsumerRecord): object {
  const headers = r.headers.map(([name, value]) => `${encode(Buffer.from(name))}:${encode(value)}`);
  return { ...r, key: encode(r.key), value: encode(r.value), headers };
}

/** Describes messages without keeping them. */
class Tally {
  private count = 0;
  private bytes = 0;
  private readonly runs: { partition: number; first: bigint; count: bigint }[] = [];

  add({ partition, offset, value }: pulsemq.ConsumerRecord): void {
    this.count++;
    this.bytes += value?.length ?? 0;
    const run = this.runs.at(-1);
    if (run?.partition === partition && run.first + run.count === offset) run.count++;
    else this.runs.push({ partition, first: offset, count: 1n });
  }

  response(): object {
    const runs = this.runs.map((run) => [run.partition, run.first, run.count].join(':'));
    return { count: this.count, bytes: this.bytes, runs };
  }
}

async function liveBytes(): Promise<number> {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  collect();
  await setImmediate(); // buffers are freed in the background
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

/** Runs a `for await` loop one step at a time, and starts a new one when it has ended. */
class Loop<T> {
  private iterator: AsyncIterator<T> | undefined;

  constructor(private readonly source: AsyncIterable<T>) {}

  async next(): Promise<T> {
    try {
      const step = await (this.iterator ??= this.source[Symbol.asyncIterator]()).next();
      if (step.done) throw new pulsemq.PulseError('CLOSED', 'the loop has ended');
      return step.value;
    } catch (e) {
      this.iterator = undefined;
      throw e;
    }
  }

  async leave(): Promise<void> {
    await this.iterator?.return?.();
    this.iterator = undefined;
  }
}

function sendOptions(f: Fields): pulsemq.SendOptions {
  const headers = pairs(f.headers).map(([k, v]): pulsemq.Header => [String(decode(k)), decode(v)]);
  return { ...optionsIn(f), key: decode(f.key), headers };
}

function transaction(client: pulsemq.Client, { transactionTimeout: timeout }: Fields): Verbs {
  const refused = new Error('refused');
  let tx: pulsemq.Transaction;
  let end: (commit: boolean) => void;
  const body = async (given: pulsemq.Transaction): Promise<void> => {
    tx = given;
    if (!(await new Promise<boolean>((resolve) => (end = resolve)))) throw refused;
  };
  const outcome = client.transact(body, timeout ? { timeout } : {}).then(
    () => ({ outcome: 'committed' }),
    (e: unknown) => {
      const text = JSON.stringify(String(e));
      if (errorName(e) === 'OUTCOME_UNKNOWN') return { outcome: 'unknown', text };
      if (e !== refused && errorName(e) !== 'TRANSACTION_ABORTED') throw e;
      return { outcome: 'aborted', cause: errorName((e as Error).cause), text };
    },
  );
  const accepted = async (calls: () => Promise<unknown>): Promise<object> => {
    try {
      await calls();
      return { accepted: true };
    } catch {
      return { accepted: false };
    }
  };
  const finish = (commit: boolean): Promise<object> => {
    end(commit);
    return outcome;
  };
  return {
    submit: (f) =>
      accepted(() =>
        Promise.all(f.values.split(',').map((v) => tx.send(f.topic, decode(v), sendOptions(f)))),
      ),
    ack: (f) => accepted(() => (objects.get(f.from)?.ackIn?.(f) as AckIn)(tx)),
    commit: () => finish(true),
    abort: () => finish(false),
  };
}

function producer(sdk: pulsemq.Producer): Verbs {
  const results: Promise<string>[] = [];
  const stored = (r: pulsemq.Result): string =>
    [r.partition, r.offset ?? -1, r.durability, r.duplicate, r.scheduled].join(':');
  return {
    close: (f) => sdk.close(f.timeout),
    sdk: () => sdk,
    flush: () => sdk.flush().then(() => undefined),
    results: async () => ({ results: await Promise.all(results.splice(0)) }),
    submit: async (f) => {
      const { topic, values } = f;
      const options = sendOptions(f);
      for (const value of values.split(',')) {
        const buffer = decode(value);
        const taken = sdk.submit(topic, buffer, options);
        if (f.reuse) buffer?.fill(0);
        if (!f.unobserved)
          results.push(taken.then((delivery) => delivery.result()).then(stored, errorName));
        await Promise.allSettled([taken]);
      }
    },
  };
}

/** Returns a handler that sends each message on, and drops the result unless it observes it. */
function forwarding(f: Fields): (messages: { value: Buffer | null }[]) => Promise<void> {
  const via = objects.get(f.via ?? '')?.sdk?.(f) as pulsemq.Producer;
  return async (messages) => {
    for (const { value } of messages) {
      const sent = via.send(f.to, value);
      if (!f.observe) continue;
      const timeouts = f.giveUpAfter ? [setTimeout(f.giveUpAfter)] : [];
      await Promise.race([sent, ...timeouts]).catch(() => undefined);
    }
  };
}

/** Returns the verbs that start a handler loop and describe it. */
function handlerLoop(run: (f: Fields) => Promise<void>): Verbs {
  let ended: string | undefined = 'NONE';
  return {
    handle: (f) => {
      ended = undefined;
      run(f).then(
        () => (ended = 'NONE'),
        (e: unknown) => (ended = errorName(e)),
      );
    },
    handling: () => (ended ? { running: false, ended } : { running: true }),
  };
}

/** Acks a group's messages as an application does, except those that a scenario holds. */
class Acks {
  private returned: pulsemq.ConsumerRecord[] = [];
  private readonly held = new Map<string, pulsemq.ConsumerRecord>();

  constructor(
    readonly group: pulsemq.GroupConsumer,
    private readonly manual: boolean,
  ) {}

  beforeRead(): void {
    if (!this.manual) this.ackReturned();
  }

  ackReturned(): void {
    this.group.ack(this.returned.splice(0));
  }

  add(record: pulsemq.ConsumerRecord, { hold }: Fields): void {
    if (hold) this.held.set([record.partition, record.offset].join(), record);
    else this.returned.push(record);
  }

  remove(record: pulsemq.ConsumerRecord): void {
    this.returned = this.returned.filter((other) => other !== record);
  }

  find(f: Partial<Fields>, offset: string | number): pulsemq.ConsumerRecord {
    const record = this.held.get([f.partition ?? 0, offset].join());
    if (!record) throw new Error(`offset ${offset} is not held`);
    return record;
  }
}

function consumer(
  sdk: pulsemq.Consumer | pulsemq.GroupConsumer,
  acks?: Acks,
  decodes = false,
): Verbs {
  async function* decoding(): AsyncGenerator<pulsemq.ConsumerRecord> {
    for await (const record of sdk) {
      pulsemq.decode(record);
      yield record;
    }
  }
  const loop = new Loop(decodes ? { [Symbol.asyncIterator]: decoding } : sdk);
  const next = async (f: Fields): Promise<pulsemq.ConsumerRecord> => {
    acks?.beforeRead();
    const record = await loop.next();
    acks?.add(record, f);
    return record;
  };
  let last: pulsemq.ConsumerRecord;
  return {
    close: (f) => sdk.close(f.timeout),
    next: async (f) => show((last = await next(f))),
    leave: () => loop.leave(),
    take: async (f) => {
      const tally = new Tally();
      for (let i = 0; i < f.count; i++) tally.add(await next(f));
      return tally.response();
    },
    poll: async (f) => {
      const signal = f.wait === undefined ? undefined : AbortSignal.timeout(f.wait);
      const tally = new Tally();
      acks?.beforeRead();
      for (const record of await sdk.poll({ signal })) {
        tally.add(record);
        acks?.add(record, f);
      }
      return tally.response();
    },
    ackIn: (f): AckIn => {
      const record = acks && 'offset' in f ? acks.find(f, f.offset) : last;
      acks?.remove(record);
      return (tx) => tx.ack(record, sdk as pulsemq.GroupConsumer);
    },
    seek: (f) => {
      sdk.seek(f.topic, f.partition, f.offset);
    },
    pause: (f) => {
      sdk.pause(f.topic, f.partition);
    },
    resume: (f) => {
      sdk.resume(f.topic, f.partition);
    },
  };
}

function group(client: pulsemq.Client, f: Fields): Verbs {
  let [assigned, revoked, lost] = [0, 0, 0];
  const counted = (_: number): void => {
    if (f.callbacks) throw new Error('refused');
  };
  const sdk = client.groupConsumer(f.group, f.topic, {
    ...optionsIn(f),
    ...(f.autoCommit && { commitInterval: false }),
    onAssigned: async ({ length }) => {
      assigned += length;
      if (f.callbacks === 'throw') throw new Error('refused');
      if (f.assignDelay) await setTimeout(f.assignDelay);
    },
    onRevoked: ({ length }) => {
      counted((revoked += length));
    },
    onLost: ({ length }) => {
      counted((lost += length));
    },
  });
  const acks = new Acks(sdk, Boolean(f.autoCommit));
  return {
    ...consumer(sdk, acks, Boolean(f.decode)),
    ...handlerLoop((f) => {
      const forward = forwarding(f);
      const handle = async (records: pulsemq.ConsumerRecord[]): Promise<void> => {
        await forward(records);
        if (f.ack) sdk.ack(records);
      };
      return f.batches ? sdk.handleBatches(handle) : sdk.handle((record) => handle([record]));
    }),
    ack: (f) => {
      const records = String(f.offsets)
        .split(',')
        .map((offset) => acks.find(f, offset));
      sdk.ack(records.length === 1 && records[0] ? records[0] : records);
    },
    commit: (f) => {
      if (Object.hasOwn(f, 'offset')) return sdk.commitRecord(acks.find(f, f.offset));
      acks.ackReturned();
      return sdk.commit();
    },
    assignment: () => ({ owned: assigned - revoked - lost, revoked, lost }),
  };
}

async function work(job: pulsemq.QueueMessage): Promise<void> {
  if (job.decode<number>() === 0) await new Promise(() => undefined);
  if (job.decode<number>() < 0) throw new Error('refused');
}

function echo({ value }: pulsemq.ConsumerRecord): Buffer | null {
  if (String(value) === 'throw') throw new Error('refused');
  return value;
}

async function request(requester: pulsemq.Requester, f: Fields): Promise<object> {
  try {
    return {
      value: (await requester.request(f.topic, f.value, { timeout: f.timeout ?? 0 })).value,
    };
  } catch (e) {
    if (errorName(e) !== 'REPLY_ERROR') throw e;
    return { refused: String(e).includes('refused') };
  }
}

function queue(client: pulsemq.Client, sdk: pulsemq.QueueConsumer): Verbs {
  const loop = new Loop(sdk);
  let last: pulsemq.QueueMessage;
  let returned: pulsemq.QueueMessage | undefined; // to be acked before the next read
  return {
    ...handlerLoop((f) => {
      if (!f.via)
        return sdk.handle(f.replyTo ? client.producer().responder(echo, f.replyTo) : work);
      const forward = forwarding(f);
      return sdk.handle((job) => forward([job]));
    }),
    close: (f) => sdk.close(f.timeout),
    next: async (f) => {
      void returned?.ack();
      returned = undefined;
      last = await loop.next();
      if (!f.hold) returned = last;
      return { ...show(last.record), attempt: last.attempt };
    },
    ackIn: (): AckIn => {
      returned = undefined;
      return (tx) => tx.ack(last);
    },
    settle: (f) => {
      if (f.as !== 'extend') returned = undefined;
      if (f.as === 'reject') return last.reject(f.reason);
      return f.as === 'nack' ? last.nack(f.delay, f.reason) : last[f.as](f.delay);
    },
  };
}

function administration(admin: pulsemq.Admin): Verbs {
  const confirmation = (f: Fields): pulsemq.AlterOptions => ({
    allowDataLoss: 'allowDataLoss' in f,
  });
  const topic = (f: Fields): pulsemq.TopicOptions => ({
    partitions: f.partitions,
    config: Object.fromEntries(pairs(f.config)),
  });
  return {
    create_topic: (f) => admin.createTopic(f.topic, topic(f)),
    create_queue: (f) =>
      admin.createQueue(f.topic, { ...topic(f), group: f.group, update: 'update' in f }),
    alter_topic: (f) => admin.alterTopic(f.topic, { ...topic(f), ...confirmation(f) }),
    delete_topic: (f) => admin.deleteTopic(f.topic),
    describe_topic: async (f) => {
      const { partitions, configs } = await admin.describeTopic(f.topic);
      return {
        partitions: partitions.length,
        setting: configs.find((c) => c.key === f.setting)?.value,
      };
    },
    topics: async () => ({ names: (await admin.topics()).map((t) => t.name) }),
    groups: async () => ({ names: (await admin.groups()).map((g) => g.group) }),
    offsets: async (f) => ({ offsets: await admin.offsets(f.topic, f.at) }),
    delete_records: (f) => admin.deleteRecords(f.topic, f.partition, f.before),
    describe_group: async (f) => ({ members: (await admin.describeGroup(f.group)).members.length }),
    group_offsets: async (f) => ({
      offsets: (await admin.groupOffsets(f.group)).map((p) => p.committed),
    }),
    seek_group: (f) => admin.seekGroup(f.group, f.topic, { [f.partition]: f.offset }),
    delete_group: (f) => admin.deleteGroup(f.group),
    describe_queue: async (f) => {
      const all = await admin.describeQueue(f.group);
      const sum = (of: 'available' | 'leased'): bigint => all.reduce((n, p) => n + p[of], 0n);
      return {
        available: sum('available'),
        leased: sum('leased'),
        hold: all.reduce((n, p) => n + (p.hold ?? 0), 0),
      };
    },
    alter_queue: (f) =>
      admin.alterQueue(
        f.group,
        Object.fromEntries(pairs(f.config).map(([k, v]) => [k, v || null])),
        confirmation(f),
      ),
    pause_queue: (f) => admin.pauseQueue(f.group),
    resume_queue: (f) => admin.resumeQueue(f.group),
    queue_config: async (f) => ({ setting: (await admin.queueConfig(f.group))[f.setting] }),
  };
}

function scheduling(of: (f: Fields) => pulsemq.Scheduler): Verbs {
  return {
    cancel_by_key: (f) => of(f).cancelByKey(...f.values.split(',')),
    cancel_by_id: (f) => of(f).cancelById(...f.values.split(',')),
    set_schedule: async (f) => {
      const options = { ...optionsIn(f), headers: pairs(f.headers) };
      const due = await of(f).setSchedule(f.name, f.cron.replaceAll('_', ' '), f.value, options);
      return { minute: due.getUTCMinutes() };
    },
    delete_schedule: async (f) => ({ existed: await of(f).deleteSchedule(f.name) }),
    scheduled: async (f) => {
      const pages = [await of(f).describe(f.limit)];
      for (const { cursor } of pages) if (cursor) pages.push(await of(f).describe(f.limit, cursor));
      return {
        waiting: pages[0]?.waiting,
        values: pages.flatMap((page) => page.records.map((r) => r.value)),
        schedules: pages[0]?.schedules.map((s) => `${s.name}:${s.timeZone}:${s.catchUp}`),
      };
    },
  };
}

async function connect(given: Fields): Promise<Verbs> {
  const [ca, cert, key] = [given.ca, given.cert, given.certKey].map((p) => p && readFileSync(p));
  if (ca) given.tls = { ca, cert, key };
  if (given.user) given.credentials = { user: given.user, secret: given.secret };
  const { token } = given;
  if (typeof token === 'string') given.token = () => token;
  const sdk = await pulsemq.connect(given.brokers, optionsIn(given));
  let mark = 0;
  const requesters = new Map<string, pulsemq.Requester>(); // by reply topic
  return {
    ...administration(sdk.admin),
    ...scheduling((f) => sdk.admin.scheduler(f.topic)),
    close: (f) => sdk.close(f.timeout),
    mark_memory: async () => {
      mark = await liveBytes();
    },
    retained_memory: async () => ({ bytes: (await liveBytes()) - mark }),
    producer: (f) => producer(sdk.producer({ ...optionsIn(f), whenFull: f.full ?? 'wait' })),
    consumer: async (f) => consumer(await sdk.consumer(f.topic, optionsIn(f))),
    group: (f) => group(sdk, f),
    queue: (f) => queue(sdk, sdk.queueConsumer(f.group, f.topic, optionsIn(f))),
    request: async (f) => {
      const { replyTo = '' } = f;
      const requester = requesters.get(replyTo) ?? (await sdk.requester(replyTo));
      requesters.set(replyTo, requester);
      return request(requester, f);
    },
    transaction: (f) => transaction(sdk, f),
  };
}

function parse(pair: string): [string, unknown] {
  const [name = '', text = ''] = pair.split(/=(.*)/);
  const camel = name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
  if (name.endsWith('_at')) return [camel, new Date(Number(text))];
  if (text.startsWith('time:')) return [camel, new Date(Number(text.slice(5)))];
  return [camel, name !== 'value' && /^\d+$/.test(text) ? Number(text) : text];
}

async function call(name: string, verb: string, f: Fields): Promise<unknown> {
  const makes = ['connect', 'producer', 'consumer', 'group', 'queue', 'transaction'].includes(verb);
  const work = verb === 'connect' ? connect : objects.get(makes ? f.client : name)?.[verb];
  if (!work) return { error: 'UNSUPPORTED' };
  try {
    const answer = await work(f);
    if (!makes) return answer;
    objects.set(name, answer as Verbs);
    return {};
  } catch (e) {
    const { retriable, stopped, maybeSettled } = e as Partial<pulsemq.PartitionError>;
    const text = JSON.stringify(String(e));
    return { error: errorName(e), retriable, stopped, maybe_settled: maybeSettled, text };
  }
}

for await (const line of createInterface(process.stdin)) {
  const [id, name = '', verb = '', ...fields] = line.split(' ');
  void call(name, verb, Object.fromEntries(fields.map(parse)) as unknown as Fields).then(
    (answer) => {
      console.log(id, ...Object.entries(answer ?? {}).map(([k, v]) => `${k}=${String(v)}`));
    },
  );
}
process.exit();
