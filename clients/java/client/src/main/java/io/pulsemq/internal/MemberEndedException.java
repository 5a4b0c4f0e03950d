package io.pulsemq.internal;

import io.pulsemq.MqException;

/** The error of a member that has stopped trying, even if the cause itself is temporary. */
public final class MemberEndedException extends MqException {
  private static final long serialVersionUID = 1;

  /** Keeps the failure's kind and code. */
  public MemberEndedException(String group, MqException failure) {
    super("cannot consume in group '" + group + "'", failure);
  }

  @Override
  public boolean temporary() {
    return false;
  }
}
