package io.pulsemq;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendResult;
import java.util.concurrent.CompletionStage;
import org.jspecify.annotations.Nullable;

/** Hooks for tracing and metrics. They run on the thread that sends, polls or handles. */
public interface Interceptor {
  /** Sees a record before it is buffered, and returns the one to send in its place. */
  default ProducerRecord onSend(ProducerRecord record, CompletionStage<SendResult> result) {
    return record;
  }

  /** Sees a record before the application does. The group is null for a plain consumer. */
  default void onReceive(ConsumerRecord record, @Nullable String group) {}

  /** Surrounds the handler of a consumer's {@code handle}; it has to call {@code next} once. */
  default void onProcess(ConsumerRecord record, String group, Step next) throws Exception {
    next.run();
  }

  /** The handler, or the next interceptor. */
  @FunctionalInterface
  interface Step {
    /** Processes the record. */
    void run() throws Exception;
  }

  /** This interceptor, and within it the other. */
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
