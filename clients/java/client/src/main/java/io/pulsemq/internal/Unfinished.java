package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;

/** Creates the error for a message or job that the application has not acked in time. */
public final class Unfinished {
  private Unfinished() {}

  /** The text says when the ack was due, and the advice names the call to add. */
  public static MqException of(Partition partition, long offset, String when, String advice) {
    return new MqException(
        Kind.UNFINISHED,
        "%s offset %s was not acked %s, and will be redelivered. %s"
            .formatted(partition, offset, when, advice));
  }
}
