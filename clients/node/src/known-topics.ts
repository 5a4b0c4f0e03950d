/** The partitions that existed before a member joined. `start: 'latest'` applies only to these. */

import { PulseError } from './errors.js';
import type { Cluster, Place } from './net/cluster.js';
import type { JoinGroupRequest } from './protocol/join-group.js';
import { TopicSelection } from './protocol/metadata.js';
import { calls } from './protocol/tables.js';

/** The most topics that a member looks up with one request each. */
export const topicLookupsMax = 100;

export class KnownTopics {
  private readonly widths = new Map<string, number>(); // by topic ID
  private surveyed = false;

  constructor(private readonly cluster: Cluster) {}

  /** Returns whether a partition was created after the survey. Without a survey, none is new. */
  isNew({ topicId, partition }: Place): boolean {
    return this.surveyed && partition >= (this.widths.get(topicId) ?? 0);
  }

  /** Notes the existing partitions, once. It throws only errors that can be retried. */
  async survey({ topics, pattern }: JoinGroupRequest): Promise<void> {
    if (this.surveyed) return;
    try {
      if (pattern || topics.length > topicLookupsMax) await this.listAll();
      else await Promise.all(topics.map((name) => this.lookUp(name)));
      this.surveyed = true;
    } catch (e) {
      if (this.cluster.retries(PulseError.from(e))) throw e;
    }
  }

  /** Unlike METADATA, this request never creates the topic. */
  private async lookUp(name: string): Promise<void> {
    try {
      const live = await this.cluster.any();
      const topic = await live.ask(calls.describeTopic, { name, topicId: '0'.repeat(32) });
      this.widths.set(topic.topicId, topic.partitions.length);
    } catch (e) {
      if (PulseError.from(e).code !== 'UNKNOWN_TOPIC') throw e;
    }
  }

  private async listAll(): Promise<void> {
    let cursor: Uint8Array = new Uint8Array();
    do {
      const page = await this.cluster.metadata({ selection: TopicSelection.all, cursor });
      for (const topic of page.topics) this.widths.set(topic.topicId, topic.partitions.length);
      cursor = page.cursor;
    } while (cursor.length);
  }
}
