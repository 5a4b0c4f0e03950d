package io.pulsemq.producer;

import io.pulsemq.internal.CallbackThread;
import org.jspecify.annotations.Nullable;

/** The future of a send that belongs to a handler call. Other sends don't pay for its fields. */
final class HandlerSend extends SendFuture<SendResult> {
  private final HandlerSends call;
  private boolean withApplication;

  /** Whether the handler received the send's error before it returned. */
  private volatile boolean handled;

  HandlerSend(CallbackThread callbacks, HandlerSends call) {
    super(callbacks, null);
    this.call = call;
  }

  @Override
  void ended() {
    call.sendEnded(this);
  }

  @Override
  void handToApplication() {
    super.handToApplication();
    withApplication = true;
  }

  @Override
  boolean tracksDelivery() {
    return withApplication;
  }

  /** A stage can also fail with a timeout or another send's error, which doesn't count. */
  @Override
  void delivered(Throwable thrown) {
    Throwable failure = failure();
    if (failure != null && (thrown == failure || thrown.getCause() == failure)) {
      call.whileRunning(() -> handled = true);
    }
  }

  @Nullable RuntimeException unhandledFailure() {
    return !handled && failure() instanceof RuntimeException failure ? failure : null;
  }
}
