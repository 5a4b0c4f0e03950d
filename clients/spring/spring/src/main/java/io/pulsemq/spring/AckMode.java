package io.pulsemq.spring;

/** Controls when a message is committed or acknowledged. This is always after processing. */
public enum AckMode {
  /** Commits after each listener call, before the next one. */
  RECORD,
  /** Commits after all messages from a poll. A queue group acks each job in the background. */
  BATCH,
  /**
   * Commits in the background at the commit interval. A queue group behaves as with {@code BATCH}.
   */
  TIME,
  /** Commits in the background after {@link Acknowledgment#acknowledge} is called. */
  MANUAL,
  /** Commits before {@link Acknowledgment#acknowledge} returns. */
  MANUAL_IMMEDIATE;

  /** Returns whether the listener must acknowledge messages itself. */
  public boolean isManual() {
    return this == MANUAL || this == MANUAL_IMMEDIATE;
  }
}
