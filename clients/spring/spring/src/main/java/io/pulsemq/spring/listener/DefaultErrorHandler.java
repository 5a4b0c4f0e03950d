package io.pulsemq.spring.listener;

import io.pulsemq.consumer.ConsumerRecord;
import java.time.Duration;
import java.util.HashSet;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BiConsumer;
import org.jspecify.annotations.Nullable;
import org.springframework.messaging.converter.MessageConversionException;
import org.springframework.util.backoff.BackOff;
import org.springframework.util.backoff.BackOffExecution;
import org.springframework.util.backoff.FixedBackOff;

/**
 * An error handler that retries with a backoff and then rejects the message. A message that cannot
 * be deserialized is rejected immediately. A consumer group keeps retrying a rejected message
 * unless its topic has a dead-letter topic.
 */
public class DefaultErrorHandler implements MqErrorHandler {
  private static final BackOff STREAM_DEFAULT = new FixedBackOff(1000, 4);

  private final @Nullable BackOff backOff;
  private final Map<Class<?>, Boolean> retryable =
      new ConcurrentHashMap<>(Map.of(MessageConversionException.class, false));
  private @Nullable BiConsumer<ConsumerRecord, Exception> recoverer;

  /**
   * Creates a handler with the default policy. A queue group uses its topic's settings, and a
   * consumer group makes 5 attempts, 1 second apart.
   */
  public DefaultErrorHandler() {
    backOff = null;
  }

  /**
   * Creates a handler that retries until the backoff stops. A queue group also stops at {@code
   * queue.max.deliveries}.
   */
  public DefaultErrorHandler(BackOff backOff) {
    this.backOff = backOff;
  }

  /**
   * Skips retries for these exception types and their subclasses, whether thrown directly or as a
   * cause.
   */
  @SafeVarargs
  public final void addNotRetryableExceptions(Class<? extends Exception>... types) {
    for (Class<?> type : types) {
      retryable.put(type, false);
    }
  }

  /** Retries these exception types even if a superclass or cause is marked as not retryable. */
  @SafeVarargs
  public final void addRetryableExceptions(Class<? extends Exception>... types) {
    for (Class<?> type : types) {
      retryable.put(type, true);
    }
  }

  /** Sets a callback that receives permanently failed messages instead of the dead-letter topic. */
  public void setRecoverer(BiConsumer<ConsumerRecord, Exception> recoverer) {
    this.recoverer = recoverer;
  }

  @Override
  public Outcome handle(Delivery delivery, Exception failure) {
    long delay =
        isRetryable(failure) && !delivery.isLastAttempt()
            ? delayMillis(delivery)
            : BackOffExecution.STOP;
    if (delay != BackOffExecution.STOP) {
      return new Retry(Duration.ofMillis(delay));
    }
    if (recoverer == null) {
      return new Reject();
    }
    recoverer.accept(delivery.record(), failure);
    return new Recovered();
  }

  /** Derived from the attempt alone, since earlier ones may have been another process's. */
  private long delayMillis(Delivery delivery) {
    if (backOff == null && delivery.isQueue()) {
      return 0;
    }
    BackOffExecution execution = Objects.requireNonNullElse(backOff, STREAM_DEFAULT).start();
    long delay = 0;
    for (int i = 0; i < delivery.attempt() && delay != BackOffExecution.STOP; i++) {
      delay = execution.nextBackOff();
    }
    return delay == 0 ? 1 : delay;
  }

  private boolean isRetryable(Exception failure) {
    Set<Throwable> seen = new HashSet<>();
    for (Throwable cause = failure; cause != null && seen.add(cause); cause = cause.getCause()) {
      for (Class<?> type = cause.getClass(); type != null; type = type.getSuperclass()) {
        Boolean verdict = retryable.get(type);
        if (verdict != null) {
          return verdict;
        }
      }
    }
    return true;
  }
}
