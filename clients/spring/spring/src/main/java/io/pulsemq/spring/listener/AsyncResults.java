package io.pulsemq.spring.listener;

import java.util.Objects;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.jspecify.annotations.Nullable;
import org.springframework.core.ResolvableType;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;
import reactor.core.publisher.Mono;

/**
 * Waits for a future or a {@code Mono} on the listener's thread. Acks, retries, ordering and
 * shutdown then work as they do for any other listener.
 */
final class AsyncResults {
  private static final boolean REACTOR =
      ClassUtils.isPresent("reactor.core.publisher.Mono", AsyncResults.class.getClassLoader());

  private AsyncResults() {}

  /** Returns whether {@link #await} waits for results of this type. */
  static boolean isAsync(Class<?> type) {
    return containerOf(type) != null;
  }

  /** Returns the type of the value that {@link #await} returns. */
  static ResolvableType valueType(ResolvableType type) {
    Class<?> container = containerOf(type.toClass());
    return container == null ? type : valueType(type.as(container).getGeneric());
  }

  private static @Nullable Class<?> containerOf(Class<?> type) {
    if (CompletionStage.class.isAssignableFrom(type)) {
      return CompletionStage.class;
    }
    if (Future.class.isAssignableFrom(type)) {
      return Future.class;
    }
    return REACTOR && Reactor.MONO.isAssignableFrom(type) ? Reactor.MONO : null;
  }

  /** Returns the result's value or throws its failure. An interrupt cancels the work. */
  static @Nullable Object await(@Nullable Object result) throws Exception {
    if (result == null || !isAsync(result.getClass())) {
      return result;
    }
    Future<?> future =
        result instanceof CompletionStage<?> stage
            ? stage.toCompletableFuture()
            : result instanceof Future<?> plain ? plain : Reactor.subscribe(result);
    try {
      return await(future.get());
    } catch (InterruptedException e) {
      future.cancel(true);
      throw e;
    } catch (ExecutionException e) {
      ReflectionUtils.rethrowException(Objects.requireNonNullElse(e.getCause(), e));
      throw e;
    }
  }

  /** This class is loaded only if Reactor is present. */
  private static final class Reactor {
    static final Class<?> MONO = Mono.class;

    static Future<?> subscribe(Object mono) {
      return ((Mono<?>) mono).contextCapture().toFuture();
    }
  }
}
