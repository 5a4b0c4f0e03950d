package io.pulsemq.queue;

import io.pulsemq.internal.CallbackThread;
import io.pulsemq.internal.OrderedFuture;
import java.util.concurrent.CompletableFuture;

/** The future of an ack that the broker may defer, until the application asks for its result. */
final class DeferredAck extends OrderedFuture<Void> {
  private final Settler settler;

  DeferredAck(CallbackThread callbacks, Settler settler) {
    super(callbacks, null);
    this.settler = settler;
  }

  @Override
  public <U> CompletableFuture<U> newIncompleteFuture() {
    hurry();
    return super.newIncompleteFuture();
  }

  @Override
  protected void await(long nanos) throws InterruptedException {
    hurry();
    super.await(nanos);
  }

  private void hurry() {
    if (!isDone()) {
      settler.context.loop().run(settler::hurry);
    }
  }
}
