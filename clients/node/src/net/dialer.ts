/** Making connections, and making them again. */

import net from 'node:net';
import tls from 'node:tls';

import type { Filled } from '../defaults.js';
import { PulseError } from '../errors.js';
import type { ConnectOptions } from '../options.js';
import { FaultLog, Recovery } from '../recovery.js';
import { messageOf } from '../thrown.js';
import { Backoff, limited, race } from '../waiting.js';
import { type Address, show } from './address.js';
import { Connection } from './connection.js';
import { Keepalive } from './keepalive.js';
import { logIn, tokenFailure } from './login.js';
import { rejectPlaintextToken } from './plaintext.js';
import { Rejections } from './rejections.js';

/** A fetched megabyte must not stand before acknowledgements, nor a batch before a heartbeat. */
const roles = ['produce', 'consume', 'coordinate'] as const;
export type Role = (typeof roles)[number];

export type Settings = Filled<
  ConnectOptions,
  Exclude<keyof ConnectOptions, 'tls' | 'credentials' | 'token' | 'allowPlaintextToken' | 'signal'>
>;

interface Link {
  role: Role;
  backoff: Backoff;
  retryAt: number;
  live?: Connection;
  ready?: boolean; // live has shaken hands
  down?: boolean; // the last finished attempt failed
  background?: boolean; // only a watch has asked for the last attempt
  rejection?: PulseError | undefined; // live reached the wrong node
  attempt?: Promise<Connection>; // the last one, which all callers share
}

const linkKey = (role: Role, { host, port }: Address): string => `${role} ${host} ${port}`;

/** Describes a failed connection attempt, with the cause first. */
function describe(error: PulseError, peer: string): string {
  const code = (error.cause as NodeJS.ErrnoException | undefined)?.code;
  if (code === 'ECONNREFUSED') return `connection refused at ${peer}`;
  if (code === 'ENOTFOUND') return `cannot resolve the host name of ${peer}`;
  const reason = error.message
    .replace(/^\w+: /, '')
    .replace(`${peer}: `, '')
    .trim();
  const plain = reason.includes('wrong version number');
  return plain
    ? `${peer} does not use TLS; connect with mq://`
    : `${reason} (connecting to ${peer})`;
}

export class Dialer {
  /** Where each node was found last. */
  readonly answered = new Map<number, Address>();
  /** Leases end with their consume connection, so no timeout may shorten its keepalive. */
  readonly keepalives: Record<Role, Keepalive>;
  closed: PulseError | undefined;
  private readonly links = new Map<string, Link>();
  private readonly authentication = new Recovery(new FaultLog(), 'authentication');
  private readonly rejections: Rejections;
  readonly #settings: Settings; // it has secrets, which console.log must not show

  /** onLost is called with the node of each connection that ends. */
  constructor(
    settings: Settings,
    private readonly onLost: (node: number) => void,
  ) {
    this.#settings = settings;
    this.rejections = new Rejections(settings);
    this.keepalives = {
      produce: new Keepalive(settings.keepalive),
      consume: new Keepalive(settings.keepalive),
      coordinate: new Keepalive(settings.keepalive),
    };
  }

  get settings(): Settings {
    return this.#settings;
  }

  connections(role?: Role): Connection[] {
    const links = [...this.links.values()].filter((l) => l.ready && l.role === (role ?? l.role));
    return links.flatMap(({ live }) => (live && !live.failure ? live : []));
  }

  /** Returns whether the last attempt to reconnect to a node failed. */
  isDown(role: Role, node: number): boolean {
    const address = this.answered.get(node);
    return !!address && !!this.links.get(linkKey(role, address))?.down;
  }

  /** Whether a running connection attempt is waiting for the token function. */
  get awaitingToken(): boolean {
    return [...this.links.values()].some(({ live }) => live?.awaitingToken && !live.failure);
  }

  isConnected(role: Role, address: Address): boolean {
    const link = this.links.get(linkKey(role, address));
    return !!link?.ready && !link.live?.failure;
  }

  /** Allows an immediate reconnect to a node that is known to be up again. */
  endBackoff(address: Address): void {
    for (const role of roles) {
      const link = this.links.get(linkKey(role, address));
      if (!link) continue;
      link.down = false;
      if (link.retryAt < Infinity) link.retryAt = 0; // otherwise an attempt is running
    }
  }

  /** Ends a connection to the wrong node. The next attempt resolves the host name again. */
  reject(role: Role, address: Address, live: Connection, reason: string): void {
    const last = this.answered.get(live.hello.nodeId);
    if (last && show(last) === show(address)) this.answered.delete(live.hello.nodeId);
    const link = this.links.get(linkKey(role, address));
    if (!link || live.failure) return;
    link.rejection = new PulseError('UNREACHABLE', reason);
    link.retryAt = performance.now() + link.backoff.next();
    live.end(new PulseError('DISCONNECTED', reason));
  }

  /**
   * Returns the connection. After a failure, it throws that error until the backoff is over. A
   * rejected login in the background is not logged, and doesn't count against the credentials.
   */
  async connect(role: Role, address: Address, { background = false } = {}): Promise<Connection> {
    if (this.closed) throw this.closed;
    const key = linkKey(role, address);
    let link = this.links.get(key);
    if (!link) {
      rejectPlaintextToken(this.settings, address);
      this.links.set(key, (link = { role, backoff: new Backoff(50, 2000), retryAt: 0 }));
    }
    if (!link.attempt || (link.live?.failure && performance.now() >= link.retryAt)) {
      link.attempt = this.attempt(link, address);
      link.background = true;
    }
    link.background &&= background;
    if (link.rejection) throw link.rejection;
    return link.attempt;
  }

  private async attempt(link: Link, address: Address): Promise<Connection> {
    const { settings } = this;
    const keepalive = this.keepalives[link.role];
    const name = net.isIP(address.host) ? {} : { servername: address.host };
    const socket = settings.tls
      ? tls.connect({ ...name, ...settings.tls, ...address })
      : net.connect(address);
    const { requestTimeout } = settings;
    const live = new Connection(socket, show(address), { keepalive, requestTimeout });
    const { rejection } = link;
    Object.assign(link, { live, ready: false, retryAt: Infinity, rejection: undefined });
    try {
      await limited(settings.connectTimeout, (signal) => race(this.shakeHands(live), signal));
    } catch (e) {
      const error = PulseError.from(e);
      link.retryAt = performance.now() + link.backoff.next();
      link.down = true;
      live.end(error);
      if (error.code === 'UNAUTHENTICATED') {
        if (link.background) throw error;
        if (this.answered.size) this.authentication.retrying(error);
        throw this.rejections.rejected(error);
      }
      if (error.code === 'CLOSED') throw error;
      const reason = live.awaitingToken
        ? `${tokenFailure}: ${messageOf(e).replace('UNREACHABLE: ', '')}`
        : describe(error, show(address));
      throw new PulseError('UNREACHABLE', reason, error.cause);
    }
    this.authentication.worked();
    this.rejections.accepted();
    Object.assign(link, { ready: true, down: false, retryAt: 0 });
    if (!rejection) link.backoff.reset(); // otherwise this may be the wrong node again
    live.onEnd = () => {
      this.onLost(live.hello.nodeId);
    };
    this.answered.set(live.hello.nodeId, address);
    return live;
  }

  private async shakeHands(live: Connection): Promise<void> {
    await live.greet(this.settings.name);
    const version = live.hello.brokerVersion;
    if (/^v?0\.[0-8]\b/.test(version))
      throw new PulseError(
        'UNREACHABLE',
        `the broker runs release ${version}; upgrade it to 0.9 or later`,
      );
    if (this.connections().some((other) => other.hello.clusterId !== live.hello.clusterId)) {
      throw new PulseError(
        'UNREACHABLE',
        `the broker belongs to another cluster, ${live.hello.clusterId}`,
      );
    }
    await logIn(live, this.settings);
  }

  close(): void {
    this.closed = new PulseError('CLOSED', 'the client is closed');
    for (const link of this.links.values()) link.live?.end(this.closed);
  }
}
