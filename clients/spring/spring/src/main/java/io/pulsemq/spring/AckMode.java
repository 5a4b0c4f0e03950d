package io.pulsemq.spring;

/** When the broker hears that a record is done. In every mode that is after it was processed. */
public enum AckMode {
  /** After each call of the listener, before the next one. */
  RECORD,
  /** After the records of a poll. A queue group acknowledges each in the background. */
  BATCH,
  /** In the background, at the commit interval. A queue group does as with BATCH. */
  TIME,
  /** In the background, after {@link Acknowledgment#acknowledge}. */
  MANUAL,
  /** Before {@link Acknowledgment#acknowledge} returns. */
  MANUAL_IMMEDIATE;

  /** Whether the listener says it. */
  public boolean isManual() {
    return this == MANUAL || this == MANUAL_IMMEDIATE;
  }
}
