package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Failure;
import java.time.Duration;
import org.jspecify.annotations.Nullable;

/** Decides when a wrong password is permanent: "Rejected credentials" in behaviour.md. */
public final class RejectedPassword {
  /** The time that an operator has to undo a mistaken rotation. */
  private static final Duration GRACE = Duration.ofSeconds(30);

  private static final Failure PERMANENT =
      Login.rejection(
              "wrong user name or password; the broker has rejected it for "
                  + GRACE.toSeconds()
                  + " seconds")
          .withCredentialsInvalid(true);

  private @Nullable Long sinceNanos;

  /** The error for a password that has been wrong for too long. It is not temporary. */
  public static final class Permanent extends MqException {
    private static final long serialVersionUID = 1;

    private Permanent() {
      super(PERMANENT);
    }
  }

  RejectedPassword() {}

  /** Returns whether an error reports a permanently wrong password. */
  public static boolean isPermanent(MqException failure) {
    return PERMANENT.equals(failure.details());
  }

  synchronized void accepted() {
    sinceNanos = null;
  }

  /** Notes a failed attempt to connect, and returns the error to report for it. */
  synchronized MqException failed(MqException failure, long nowNanos) {
    if (failure.code() != Code.UNAUTHENTICATED) {
      return failure;
    }
    if (!failure.details().credentialsInvalid()) {
      sinceNanos = null;
      return failure;
    }
    if (sinceNanos == null) {
      sinceNanos = nowNanos;
    }
    return nowNanos - sinceNanos < GRACE.toNanos() ? failure : new Permanent();
  }
}
