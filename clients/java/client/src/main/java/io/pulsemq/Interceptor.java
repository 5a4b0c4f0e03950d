package io.pulsemq;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendResult;
import java.util.concurrent.CompletionStage;
import org.jspecify.annotations.Nullable;

/**
 * Hooks for tracing and metrics. Each hook runs on the thread that sends, polls or handles the
 * message. An exception from {@code onReceive} is logged, and the message is still delivered.
 */
public interface Interceptor {
  /** Intercepts a message before it is buffered, and returns the message to send. */
  default ProducerRecord onSend(ProducerRecord record, CompletionStage<SendResult> result) {
    return record;
  }

  /**
   * Observes a message before the application receives it. The group is null for a {@code
   * PartitionConsumer}.
   */
  default void onReceive(ConsumerRecord record, @Nullable String group) {}

  /**
   * Wraps each call to the handler passed to {@code handle}. It must run {@code next} exactly once.
   */
  default void onProcess(ConsumerRecord record, String group, Step next) throws Exception {
    next.run();
  }

  /** The next interceptor in the chain, or the handler itself. */
  @FunctionalInterface
  interface Step {
    /** Processes the message. */
    void run() throws Exception;
  }

  /** Returns an interceptor that runs this one first and then {@code inner}. */
  default Interceptor andThen(Interceptor inner) {
    Interceptor outer = this;
    return new Interceptor() {
      @Override
      public ProducerRecord onSend(ProducerRecord record, CompletionStage<SendResult> result) {
        return inner.onSend(outer.onSend(record, result), result);
      }

      @Override
      public void onReceive(ConsumerRecord record, @Nullable String group) {
        outer.onReceive(record, group);
        inner.onReceive(record, group);
      }

      @Override
      public void onProcess(ConsumerRecord record, String group, Step next) throws Exception {
        outer.onProcess(record, group, () -> inner.onProcess(record, group, next));
      }
    };
  }
}
