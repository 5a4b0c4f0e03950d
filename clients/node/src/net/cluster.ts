/** Brokers and topics, and which broker a request goes to. */

import { types } from 'node:util';

import { PulseError } from '../errors.js';
import type { Start } from '../options.js';
import { Unreported } from '../produce/unreported.js';
import type { Limits } from '../protocol/hello.js';
import { OffsetKind } from '../protocol/list-offsets.js';
import {
  type MetadataRequest,
  type MetadataResponse,
  type MetadataTopic,
  TopicSelection,
} from '../protocol/metadata.js';
import { calls } from '../protocol/tables.js';
import { partitionFor } from '../records/partitioner.js';
import type { ConsumerRecord, TopicPartition } from '../records/record.js';
import { warn } from '../thrown.js';
import { ignore, Latch, retry, wakeups } from '../waiting.js';
import { type Address, parseAddress, show } from './address.js';
import type { Call, Connection } from './connection.js';
import { Dialer, type Role, type Settings } from './dialer.js';
import { LeaderWatches } from './leader-watch.js';
import { tokenFailure } from './login.js';

/**
 * For this many milliseconds after a leader moves, metadata with a lower epoch is ignored as
 * outdated. Later it is accepted, so that the client cannot get stuck if a restore lowers the epochs.
 */
const metadataLagMax = 5000;

/** If connecting to a leader takes this many milliseconds, the client checks that it still leads. */
const slowConnect = 10;

/** A node's lost connections cause at most one metadata refresh in this many milliseconds. */
const lostNodeRefresh = 1000;

/** A broker holds a watch for up to this many milliseconds. */
const watchWait = 1000;

/** A partition. The id tells its topic from a namesake. */
export interface Place extends TopicPartition {
  topicId: string;
}

export interface Topic extends MetadataTopic {
  freshUntil: number;
  epoch: bigint; // the metadata epoch at which it was read
  moves: (Latch | undefined)[]; // by partition, set when it next gets a new leader
  keepNewerUntil: number;
}

const nextMove = (topic: Topic, partition: number): Latch =>
  (topic.moves[partition] ??= new Latch());

export const placeIn = ({ name, topicId }: Topic, partition: number): Place => ({
  topic: name,
  topicId,
  partition,
});

export const idOf = (p: Omit<Place, 'topic'>): string => `${p.topicId} ${p.partition}`;

/** Adds the node's ID to a failure to connect. Other errors are returned unchanged. */
function nodeFailure(node: number, e: unknown, reachedBefore: boolean): unknown {
  if (!(e instanceof PulseError) || e.code !== 'UNREACHABLE') return e;
  const reason = e.message.replace('UNREACHABLE: ', '');
  if (reason.startsWith(tokenFailure)) return e;
  const state = reason.startsWith('connection refused') ? 'down' : 'unreachable';
  const text = reachedBefore
    ? `node ${node} is ${state} (${reason})`
    : `node ${node} is down (${reason}) or advertises the wrong address; check its ` +
      'network.advertised-host and network.advertised-port (or listeners.NAME.*)';
  return new PulseError('UNREACHABLE', text, e.cause);
}

export const topicGone = (e: PulseError): boolean =>
  e.code === 'UNKNOWN_TOPIC' || e.code === 'INVALID_PARTITION';

export class Cluster {
  readonly dialer: Dialer;
  readonly topics = new Map<string, Topic>();
  /** Set by `Client.close`, which cannot reach the idle producers. */
  producersClosed = false;
  /** Consumers that are open, and producers that have messages. */
  readonly users = new Set<{ close(timeout: number): Promise<unknown> }>();
  /** The failed sends that `Client.close` has to report, including those of idle producers. */
  readonly unreported = new Unreported();
  limits!: Limits; // once a broker has answered
  readonly brokers = new Map<number, Address>();
  readonly watches = new LeaderWatches(this);
  private readonly lookups = new Map<string, Promise<Topic>>();
  private readonly nextRefresh = new Map<number, number>(); // by lost node, the earliest time
  private readonly quietUntil = { STORAGE_ERROR: 0, UNREACHABLE: 0 }; // when to warn again

  constructor(
    private readonly seeds: Address[],
    settings: Settings,
  ) {
    this.dialer = new Dialer(settings, this.refreshTopicsLedBy.bind(this));
  }

  get settings(): Settings {
    return this.dialer.settings;
  }

  /** Shows a record to the interceptors. It reaches the application whatever they throw. */
  received(record: ConsumerRecord, group: string | undefined): void {
    try {
      for (const interceptor of this.settings.interceptors) interceptor.onReceive?.(record, group);
    } catch (e) {
      this.settings.onError(PulseError.from(e));
    }
  }

  /** Runs a job's handler inside the interceptors. The first interceptor is the outermost. */
  process(record: ConsumerRecord, group: string, handler: () => Promise<void>): Promise<void> {
    return this.settings.interceptors.reduceRight<typeof handler>(
      (next, each) => each.onProcess?.bind(each, record, group, next) ?? next,
      handler,
    )();
  }

  /** Returns an open connection, or else a new one to the broker that responds first. */
  async any(role: Role = 'produce', ...otherThan: number[]): Promise<Connection> {
    const open = this.dialer.connections(role).filter((c) => !otherThan.includes(c.hello.nodeId));
    const live = this.watches.choose(open);
    const addresses = [...this.brokers].flatMap(([node, at]) =>
      otherThan.includes(node) ? [] : at,
    );
    if (!otherThan.length) addresses.push(...this.seeds);
    try {
      return live ?? (await Promise.any(addresses.map((a) => this.dialer.connect(role, a))));
    } catch (e) {
      const errors = [...new Set((e as AggregateError).errors as PulseError[])];
      const reasons = errors.map((error) => error.message.replace('UNREACHABLE: ', '')).join('; ');
      throw errors.find((error) => !error.retriable) ?? new PulseError('UNREACHABLE', reasons, e);
    }
  }

  async node(role: Role, node: number): Promise<Connection> {
    const address = this.brokers.get(node);
    if (!address)
      throw new PulseError('PARTITION_UNAVAILABLE', 'the partition currently has no leader');
    try {
      return await this.nodeAt(role, node, address);
    } catch (e) {
      const before = this.dialer.answered.get(node);
      if (!before || show(before) === show(address)) throw nodeFailure(node, e, !!before);
      const live = await this.nodeAt(role, node, before).catch((again: unknown) => {
        throw nodeFailure(node, again, true);
      });
      this.brokers.set(node, before);
      return live;
    }
  }

  private async nodeAt(role: Role, node: number, address: Address): Promise<Connection> {
    const live = await this.dialer.connect(role, address);
    const found = live.hello.nodeId;
    if (found === node) return live;
    const reason = `found node ${found} at ${show(address)}`;
    const same = (other?: Address): boolean => !!other && show(other) === show(address);
    const onlyASeed = this.seeds.some(same) && ![...this.brokers.values()].some(same);
    if (!same(this.brokers.get(found)) && !onlyASeed)
      this.dialer.reject(role, address, live, reason);
    throw new PulseError('UNREACHABLE', reason);
  }

  async metadata(request: Partial<MetadataRequest>, at?: Connection): Promise<MetadataResponse> {
    const live = at ?? (await this.any());
    try {
      return await this.askMetadata(request, live);
    } catch (e) {
      const { code } = PulseError.from(e);
      const stopping = code === 'DISCONNECTED' || code === 'SHUTTING_DOWN';
      if (at || !stopping || this.brokers.size < 2) throw e;
      return this.askMetadata(request, await this.any('produce', live.hello.nodeId));
    }
  }

  private async askMetadata(
    request: Partial<MetadataRequest>,
    live: Connection,
  ): Promise<MetadataResponse> {
    const blank = { names: [], ids: [], cursor: new Uint8Array(), pageTopicsMax: 0 };
    const whole = { ...blank, selection: TopicSelection.names, ...request };
    const answer = await live.ask(calls.metadata, whole, request.watchEpoch ? watchWait : 0);
    this.limits = live.hello.limits;
    // A watch would otherwise undo the fallback to a node's last working address every second.
    const brokers = answer.brokers.filter(
      (b) => !request.watchEpoch || !this.brokers.has(b.nodeId),
    );
    for (const { nodeId, host, port } of brokers) this.brokers.set(nodeId, { host, port });
    return answer;
  }

  /** Asks a broker for a topic, unless it is known and not old. Callers share the request. */
  async topic(name: string, refresh = false): Promise<Topic> {
    const known = this.topics.get(name);
    if (known && !refresh && performance.now() < known.freshUntil) return known;
    const lookup = this.lookups.get(name) ?? this.lookUp(name);
    this.lookups.set(name, lookup);
    return lookup;
  }

  private async lookUp(name: string): Promise<Topic> {
    const answer = await this.metadata({ names: [name] }).finally(() => this.lookups.delete(name));
    if (answer.topics[0]?.error.code) this.topics.delete(name);
    return this.store(PulseError.check(answer.topics[0]), answer.metadataEpoch);
  }

  store(found: MetadataTopic, epoch: bigint): Topic {
    const old = this.topics.get(found.name);
    const now = performance.now();
    const freshUntil = now + this.settings.metadataAge;
    const topic: Topic = { ...found, epoch, freshUntil, moves: [], keepNewerUntil: 0 };
    this.topics.set(topic.name, topic);
    this.watches.stored(epoch);
    if (old?.topicId !== topic.topicId) return topic;
    topic.moves = old.moves;
    topic.keepNewerUntil = old.keepNewerUntil;
    for (const [i, p] of topic.partitions.entries()) {
      const before = old.partitions[i] ?? p;
      if (p.leaderEpoch < before.leaderEpoch) {
        if (now < old.keepNewerUntil) topic.partitions[i] = before;
      } else if (p.leader && (p.leaderEpoch > before.leaderEpoch || !before.leader)) {
        this.leaderMoved(topic, i, p.leader);
      }
    }
    return topic;
  }

  /** Returns the known topics of which a broker leads a partition. */
  private ledBy(node: number): string[] {
    const led = [...this.topics.values()].filter((t) =>
      t.partitions.some((p) => p.leader === node),
    );
    return led.map((topic) => topic.name);
  }

  /** Calls back when a partition next gets a new leader. Returns a function that cancels this. */
  onLeaderMove(place: Place, callback: () => void): () => void {
    const topic = this.topics.get(place.topic);
    return topic ? nextMove(topic, place.partition).listen(callback) : ignore;
  }

  private leaderMoved(topic: Topic, partition: number, leader: number): void {
    topic.keepNewerUntil = performance.now() + metadataLagMax;
    const address = this.brokers.get(leader);
    if (address) this.dialer.endBackoff(address);
    topic.moves[partition]?.set();
    topic.moves[partition] = undefined;
  }

  /** A node that closes a connection may have handed its partitions over. */
  private refreshTopicsLedBy(node: number): void {
    const now = performance.now();
    if (this.dialer.closed || this.brokers.size < 2) return;
    if (now < (this.nextRefresh.get(node) ?? 0)) return;
    this.nextRefresh.set(node, now + lostNodeRefresh);
    for (const name of this.ledBy(node)) this.refreshElsewhere(name, node).catch(ignore);
  }

  /** Asks another node for a topic. A shared lookup might be waiting for the lost one. */
  private async refreshElsewhere(name: string, node: number): Promise<void> {
    const answer = await this.askMetadata({ names: [name] }, await this.any('produce', node));
    this.store(PulseError.check(answer.topics[0]), answer.metadataEpoch);
  }

  /** Does something with a partition's leader, once, and learns from what fails. */
  async withLeader<T>(
    role: Role,
    place: Place,
    work: (live: Connection) => Promise<T>,
  ): Promise<T> {
    const topic = await this.topic(place.topic);
    const { topicId, partitions } = topic;
    const found = partitions[place.partition];
    const epoch = found?.leaderEpoch ?? -1;
    try {
      if (topicId !== place.topicId)
        throw new PulseError('UNKNOWN_TOPIC', 'the topic was recreated');
      if (!found)
        throw new PulseError('INVALID_PARTITION', `the topic has ${partitions.length} partitions`);
      return await work(await this.connectToLeader(role, topic, place.partition));
    } catch (e) {
      if (!(e instanceof PulseError)) throw e;
      // All of a lost connection's partitions share its error, but each has its own leader.
      const own =
        e.code === 'DISCONNECTED'
          ? new PulseError(e.code, e.message.replace('DISCONNECTED: ', ''), e.cause)
          : e;
      this.learn(place, epoch, own);
      throw own;
    }
  }

  /** Stops waiting if the leader is replaced, because a stopped host may never respond. */
  private connectToLeader(role: Role, topic: Topic, partition: number): Promise<Connection> {
    const node = topic.partitions[partition]?.leader ?? 0;
    const address = this.brokers.get(node);
    if (!address || this.brokers.size < 2 || this.dialer.isConnected(role, address))
      return this.node(role, node);
    const timer = setTimeout(() => void this.topic(topic.name, true).catch(ignore), slowConnect);
    const done = new AbortController();
    const moved = async (): Promise<never> => {
      await nextMove(topic, partition).wait(done.signal);
      throw new PulseError('NOT_LEADER', "the partition's leader has changed");
    };
    return Promise.race([this.node(role, node), moved()]).finally(() => {
      clearTimeout(timer);
      done.abort();
    });
  }

  /** Fails if a leader is down while other nodes are up, and reconnects in the background. */
  async failIfDown(role: Role, place: Place): Promise<void> {
    const { partitions } = await this.topic(place.topic);
    const { leader: node = 0, leaderEpoch = -1 } = partitions[place.partition] ?? {};
    if (!this.dialer.isDown(role, node) || !this.dialer.connections(role).length) return;
    this.node(role, node).catch(ignore);
    const error = new PulseError('UNREACHABLE', `node ${node} is still unreachable`);
    this.learn(place, leaderEpoch, error);
    throw error;
  }

  /** Returns whether consumers retry after an error without reporting it to a poll. */
  retries(e: PulseError): boolean {
    return (
      e.retriable || (e.code === 'UNAUTHENTICATED' && typeof this.settings.token === 'function')
    );
  }

  /**
   * Warns of a read's storage error or outage, at most once a minute. It may need an operator.
   * Returns false for other errors.
   */
  warnOfRetry({ topic, partition }: Place, e: PulseError): boolean {
    if (e.code !== 'STORAGE_ERROR' && e.code !== 'UNREACHABLE') return false;
    if (performance.now() < this.quietUntil[e.code]) return true;
    this.quietUntil[e.code] = performance.now() + 60_000;
    const warning = new PulseError(e.code, '', e);
    warning.message = `${e.message}; retrying topic "${topic}" partition ${partition}`;
    warn(warning); // not onError, which an application may treat as fatal
    return true;
  }

  /** Decides when and where to retry a request that failed at the leader with this epoch. */
  private learn(place: Place, epoch: number, e: PulseError): void {
    const topic = this.topics.get(place.topic);
    if (!topic || e.code === 'OVERLOADED' || !(e.retriable || topicGone(e))) return;
    const known = topic.topicId === place.topicId ? topic.partitions[place.partition] : undefined;
    const hint = e.details?.leader;
    if (known && hint?.nodeId && hint.leaderEpoch > known.leaderEpoch) {
      const address = parseAddress(hint.address);
      if (address) this.brokers.set(hint.nodeId, address);
      known.leader = hint.nodeId;
      known.leaderEpoch = hint.leaderEpoch;
      this.leaderMoved(topic, place.partition, hint.nodeId);
    }
    // Another request may have brought the same hint first.
    e.redirected = e.retriable && !!known?.leader && known.leaderEpoch > epoch;
    if (e.redirected) return;
    topic.freshUntil = 0;
    if (!known || !e.retriable) return;
    const moved = nextMove(topic, place.partition);
    wakeups.set(e, moved);
    if (this.brokers.size > 1) this.lookForNewLeader(place.topic, moved).catch(ignore);
  }

  private async lookForNewLeader(name: string, moved: Latch): Promise<void> {
    const topic = await this.topic(name);
    if (!moved.isSet) topic.freshUntil = 0; // the next attempt has to look again
  }

  /** The topic whose partitions keep the groups. It is made with the first group. */
  async groupsTopic(refresh = false): Promise<Topic | undefined> {
    try {
      return await this.topic('__groups', refresh);
    } catch (e) {
      if (PulseError.from(e).code === 'UNKNOWN_TOPIC') return undefined;
      throw e;
    }
  }

  /** Asks a partition's leader until the request timeout. It adds the partition to the request. */
  askPartition<Q, A>(
    call: Call<Q, A>,
    { topic, partition }: TopicPartition,
    request: NoInfer<Omit<Q, 'topicId' | 'partition'>>,
  ): Promise<A> {
    return retry(async () => {
      const place = placeIn(await this.topic(topic, true), partition);
      const whole = { ...request, topicId: place.topicId, partition } as Q;
      return this.withLeader('produce', place, (live) => live.ask(call, whole));
    }, this.settings.requestTimeout);
  }

  /** Asks the broker that keeps a group, once. */
  async askCoordinator<Request extends { group: string }, Response>(
    call: Call<Request, Response>,
    request: NoInfer<Request>,
    wait = 0,
  ): Promise<Response> {
    const ask = (live: Connection): Promise<Response> => live.ask(call, request, wait);
    const groups = await this.groupsTopic();
    if (!groups) return ask(await this.any('coordinate'));
    const partition = partitionFor(Buffer.from(request.group), groups.partitions.length);
    return this.withLeader('coordinate', placeIn(groups, partition), ask);
  }

  /** Asks where a start is, once. A time behind all records is the latest offset. */
  offset(place: Place, at: Start): Promise<bigint> {
    // The end is asked first, so that no record can come between the two answers unseen.
    const end = { ...place, leaderEpoch: -1, kind: OffsetKind.latest, timestampMs: 0n };
    const wanted = types.isDate(at)
      ? { ...end, kind: OffsetKind.timestamp, timestampMs: BigInt(at.getTime()) }
      : { ...end, kind: OffsetKind[at] };
    // On the consume connection, the lookup would wait behind slow fetch responses.
    return this.withLeader('produce', place, async (live) => {
      const { items } = await live.ask(calls.listOffsets, { items: [end, wanted] });
      const { offset } = PulseError.check(items[1]);
      return offset < 0 ? PulseError.check(items[0]).offset : offset;
    });
  }
}
