/** A throwaway broker for tests, available as `pulsemq/testing`. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import type { ConsumerRecord } from './records/record.js';
import { AdminApi } from './test-broker/api.js';
import { BrokerProcess, memberships, startMs } from './test-broker/process.js';
import { findProgram } from './test-broker/program.js';

export interface BrokerOptions {
  /**
   * The broker's binary. Default: $PULSEMQ_BIN, then the one in the package pulsemq-test-broker,
   * and then `pulsemq` on the PATH.
   */
  program?: string;
  /** Broker settings, such as `{ 'memory.limit': '1GiB' }`. */
  settings?: Record<string, string>;
  /** Topics to create with the broker's defaults, such as partitions.default-count. */
  topics?: string[];
  /** The number of nodes, for applications that ask for several replicas. Default: 1. */
  nodes?: number;
}

export interface TestBroker {
  /** The host:port to pass to `connect`. Several nodes are separated by commas. */
  address: string;
  /** Kills the broker and deletes its data. */
  stop: () => Promise<void>;
}

/** A test broker with its controls. */
export interface StartedBroker extends TestBroker {
  /**
   * Waits until a queue group has no job that is ready, running or being dead-lettered. Jobs that
   * are delayed or waiting for a retry don't count. A consumer group is idle when it has no lag.
   * It rejects after `timeout` milliseconds, 30,000 by default.
   */
  waitUntilIdle: (group: string, timeout?: number) => Promise<void>;
  /**
   * Ends the backoff of a queue group's failed jobs, and resolves to their number. Call
   * `waitUntilIdle` first, so that the broker knows about the failures.
   */
  retryNow: (group: string) => Promise<number>;
  /** Reads a topic's messages, oldest first. This includes finished jobs and affects no group. */
  messages: (topic: string) => Promise<ConsumerRecord[]>;
  /** Kills every node, as a crash would, and keeps the data. */
  kill: () => Promise<void>;
  /** Kills the broker if it is running, then starts it with the same data and address. */
  restart: () => Promise<void>;
}

const nodesMax = 7;

/** Starts a broker on a free loopback port, with a temporary data directory. */
export async function startBroker(options: BrokerOptions = {}): Promise<StartedBroker> {
  const { program = findProgram(), settings, topics = [], nodes: count = 1 } = options;
  if (!Number.isInteger(count) || count < 1 || count > nodesMax)
    throw new RangeError(`nodes is ${count}; it must be 1 to ${nodesMax}`);
  if (!Array.isArray(topics)) throw new TypeError('topics must be an array of names');
  const directory = mkdtempSync(join(tmpdir(), 'pulsemq-'));
  const nodes = (await memberships(count)).map(
    (own, i) =>
      new BrokerProcess(program, join(directory, String(i)), own.address, {
        ...own.settings,
        ...settings,
      }),
  );
  let stopped = false;
  const api = (): AdminApi => new AdminApi(nodes[0]?.adminAddress ?? '');
  const kill = async (): Promise<void> => {
    await Promise.all(nodes.map((node) => node.kill()));
  };
  const restart = async (): Promise<void> => {
    await kill();
    if (stopped) throw new Error('stop has deleted the broker; to restart one later, use kill');
    await Promise.all(nodes.map((node) => node.start()));
  };
  const onExit = (): void => void kill();
  const stop = async (): Promise<void> => {
    stopped = true;
    process.off('exit', onExit);
    await kill();
    rmSync(directory, { recursive: true, force: true });
  };
  process.once('exit', onExit);
  try {
    await restart();
    if (count >= 3) await api().waitForVoters(startMs);
    for (const topic of topics) await api().createTopic(topic);
  } catch (e) {
    await stop();
    throw e;
  }
  return {
    address: nodes.map((node) => node.address).join(','),
    waitUntilIdle: (group, timeout = 30_000) => api().waitUntilIdle(group, timeout),
    retryNow: (group) => api().retryNow(group),
    messages: (topic) => api().messages(topic),
    kill,
    restart,
    stop,
  };
}
