package io.pulsemq.producer;

import io.pulsemq.internal.CallbackThread;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * The future of a send that starts later, for internal use by frameworks. An application that
 * receives this future's error has received the send's.
 */
public final class DeferredSend extends SendFuture<SendResult> {
  /** This thread never starts, because the send's own future completes this one. */
  private static final CallbackThread NO_CALLBACKS = new CallbackThread("deferred");

  private final Runnable beforeWait;
  private volatile @Nullable SendFuture<?> started;

  /** The check runs before each wait for the result, and can throw to prevent a deadlock. */
  public DeferredSend(Runnable beforeWait) {
    super(NO_CALLBACKS, null);
    this.beforeWait = beforeWait;
  }

  /**
   * Starts the send on this thread. If the supplier throws, this method throws too, and the
   * exception counts as a failed send of the thread's handler call.
   */
  public void start(Supplier<CompletableFuture<SendResult>> send) {
    CompletableFuture<SendResult> sent;
    try {
      sent = send.get();
    } catch (RuntimeException e) {
      failToStart(e);
      throw e;
    }
    if (sent instanceof SendFuture<?> stage) {
      follow(stage.send());
    }
    // A callback on the send itself would count as receiving its failure.
    CompletableFuture.allOf(sent)
        .whenComplete(
            (done, failure) -> {
              if (failure == null) {
                complete(sent.resultNow());
              } else {
                completeExceptionally(failure.getCause());
              }
            });
  }

  private void failToStart(RuntimeException failure) {
    HandlerSends call = HandlerSends.current();
    if (call != null) {
      var send = new HandlerSend(NO_CALLBACKS, call);
      send.resolve(null, failure);
      follow(send);
      call.started();
      send.ended();
    }
    completeExceptionally(failure);
  }

  private void follow(SendFuture<?> send) {
    started = send;
    if (isReceived()) {
      send.setReceived(true);
    }
  }

  @Override
  void beforeWait() {
    beforeWait.run();
  }

  @Override
  boolean tracksDelivery() {
    return true;
  }

  @Override
  void delivered(Throwable thrown) {
    SendFuture<?> send = started;
    if (send != null) {
      send.delivered(thrown);
    }
  }

  @Override
  void setReceived(boolean value) {
    super.setReceived(value);
    SendFuture<?> send = started;
    if (send != null) {
      send.setReceived(value);
    }
  }
}
