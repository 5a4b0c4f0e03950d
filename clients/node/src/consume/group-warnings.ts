/** Warnings about messages that a group's next consumer will repeat or get late. */

import { nameOf } from '../recovery.js';
import type { Partition } from './partition.js';

/** Names only the first partition, because one cause can affect thousands. */
function warnOf(group: string, partitions: Partition[], code: string, text: string): void {
  const [first] = partitions;
  if (!first) return;
  const others = partitions.length > 1 ? `, and ${partitions.length - 1} more` : '';
  process.emitWarning(`${text} (group "${group}", ${nameOf(first.place)}${others})`, { code });
}

export function warnOfUncommitted(group: string, moved: Partition[]): void {
  warnOf(
    group,
    moved.filter((p) => p.hasUncommitted),
    'PULSEMQ_UNCOMMITTED',
    'a partition has moved before its messages were committed; its next consumer repeats them',
  );
}

export function warnOfHungCalls(group: string, p: Partition): void {
  warnOf(
    group,
    [p],
    'PULSEMQ_HUNG_HANDLER',
    "two calls of a partition are hung; this consumer won't read it until one returns",
  );
}

export function warnOfUnfinished(group: string, unfinished: Partition[]): void {
  warnOf(
    group,
    unfinished,
    'PULSEMQ_UNCOMMITTED',
    'the consumer has closed before a message was finished; its next consumer repeats it',
  );
}

export function warnOfFailedCommit(group: string, uncommitted: Partition[]): void {
  warnOf(
    group,
    uncommitted,
    'PULSEMQ_UNCOMMITTED',
    'the consumer has closed before its finished messages were committed; its next consumer may repeat them',
  );
}
