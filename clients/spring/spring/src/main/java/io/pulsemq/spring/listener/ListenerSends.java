package io.pulsemq.spring.listener;

import io.pulsemq.producer.HandlerSends;
import io.pulsemq.queue.AutomaticAcks;
import io.pulsemq.queue.QueueMessage;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.function.BiConsumer;

/**
 * The deliveries of one poll whose listener has returned before its sends have ended. Each stays
 * open until then, while the listener continues with the next message.
 */
final class ListenerSends {
  private final BiConsumer<OpenDelivery, Exception> recovery;

  /** A consumer group's calls, in order. Only the polling thread may rewind a partition. */
  private final Deque<Call> waiting = new ArrayDeque<>(0);

  private record Call(OpenDelivery delivery, HandlerSends sends, boolean acknowledges) {}

  ListenerSends(BiConsumer<OpenDelivery, Exception> recovery) {
    this.recovery = recovery;
  }

  /** Adds a call. With {@code acknowledges}, the success of its sends acks the message. */
  void add(OpenDelivery delivery, HandlerSends sends, boolean acknowledges) {
    var call = new Call(delivery, sends, acknowledges);
    QueueMessage job = delivery.job();
    if (job == null) {
      waiting.add(call);
    } else {
      AutomaticAcks.awaitSends(job);
      sends.ended().thenRun(() -> finish(call));
    }
  }

  /** Finishes a consumer group's calls, up to the first one that still has to wait. */
  void finishEnded() {
    while (!waiting.isEmpty() && waiting.getFirst().sends.ended().isDone()) {
      finish(waiting.removeFirst());
    }
  }

  /** Waits for a consumer group's calls. The producer's delivery timeout limits the wait. */
  void finishAll() {
    while (!waiting.isEmpty()) {
      waiting.getFirst().sends.ended().join();
      finishEnded();
    }
  }

  private void finish(Call call) {
    OpenDelivery delivery = call.delivery;
    if (delivery.isAcknowledged() || delivery.hasOtherOutcome()) {
      return; // A failed send is left to the producer's flush or close.
    }
    RuntimeException failure = call.sends.takeFailure();
    if (failure == null) {
      if (call.acknowledges) {
        delivery.acknowledgeIfOpen();
      }
    } else if (delivery.isQueue()) {
      // The error handler may block, and this is the producer's callback thread.
      Thread.startVirtualThread(() -> recovery.accept(delivery, failure));
    } else if (delivery.isOpen()) {
      recovery.accept(delivery, failure);
    }
  }
}
