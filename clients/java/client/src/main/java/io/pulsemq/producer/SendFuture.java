package io.pulsemq.producer;

import io.pulsemq.internal.CallbackThread;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.OrderedFuture;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * The future of a send, or a stage that depends on it. Waiting for a pending send from a callback
 * fails, because the callback is blocking the thread that completes sends.
 */
final class SendFuture<T> extends OrderedFuture<T> {
  private static final Logger LOG = ClientLogger.of(Producer.class);

  SendFuture(CallbackThread callbacks, @Nullable OrderedFuture<?> source) {
    super(callbacks, source);
  }

  @Override
  public <U> CompletableFuture<U> newIncompleteFuture() {
    return new SendFuture<>(callbacks, source);
  }

  @Override
  protected void await(long nanos) throws InterruptedException {
    if (callbacks.isCurrent() && !isDone() && !source.isDone()) {
      var failure =
          new IllegalStateException(
              "waiting for a send in a send callback would deadlock: use thenCompose instead");
      // The exception ends up in the callback's own stage, which applications rarely check.
      LOG.log(Level.ERROR, failure.getMessage(), failure);
      throw failure;
    }
    super.await(nanos);
  }
}
