package io.pulsemq.producer;

import io.pulsemq.MqException;

/**
 * An exception from {@code flush} or {@code close} that reports failed sends whose errors the
 * application has not received. Its cause, kind and code are those of the first failure.
 */
public final class FlushException extends MqException {
  private static final long serialVersionUID = 1;

  private final long count;
  private final MqException first;

  /** Creates an instance for internal use. */
  public FlushException(long count, MqException first) {
    super(count + (count == 1 ? " send has failed" : " sends have failed"), first);
    this.count = count;
    this.first = first;
  }

  /** Returns the number of failed sends. */
  public long count() {
    return count;
  }

  @Override
  public MqException getCause() {
    return first;
  }

  /** Returns false, because another flush does not send the messages again. */
  @Override
  public boolean retriable() {
    return false;
  }

  @Override
  public boolean temporary() {
    return false;
  }
}
