package io.pulsemq.internal;

/** The connections to one broker: a fetched megabyte must not stand before an acknowledgement. */
public enum Lane {
  /** Producing, metadata and administration. */
  PRODUCE,
  /** Fetching and leasing. */
  CONSUME,
  /** Heartbeats and commits. */
  GROUP
}
