package io.pulsemq.queue;

import io.pulsemq.MqException;
import io.pulsemq.protocol.Code;

/**
 * Reports that a job's outcome may have been stored, although the code is {@code LEASE_LOST}. The
 * client resent the outcome after a connection loss or a leader change. Either the first request
 * had settled the job, or the job has gone to another worker.
 */
public final class MaybeSettledException extends MqException {
  private static final long serialVersionUID = 1;

  MaybeSettledException(long offset) {
    super(
        Code.LEASE_LOST,
        "the outcome for offset "
            + offset
            + " may have been stored: it was resent after a connection loss or a leader change,"
            + " and the job was already settled or delivered again");
  }
}
