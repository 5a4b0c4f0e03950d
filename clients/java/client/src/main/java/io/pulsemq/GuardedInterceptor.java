package io.pulsemq;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendResult;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.util.concurrent.CompletionStage;
import org.jspecify.annotations.Nullable;

/**
 * Logs failures in {@code onReceive}. The message already counts as returned at that point, so it
 * must reach the application.
 */
record GuardedInterceptor(Interceptor target) implements Interceptor {
  private static final Logger LOG = ClientLogger.of(Interceptor.class);

  @Override
  public ProducerRecord onSend(ProducerRecord record, CompletionStage<SendResult> result) {
    return target.onSend(record, result);
  }

  @Override
  public void onReceive(ConsumerRecord record, @Nullable String group) {
    try {
      target.onReceive(record, group);
    } catch (Exception | Error e) {
      LOG.log(Level.WARNING, "an interceptor failed for " + record, e);
    }
  }

  @Override
  public void onProcess(ConsumerRecord record, String group, Step next) throws Exception {
    target.onProcess(record, group, next);
  }
}
