package io.pulsemq.queue;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.internal.OrderedFuture;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class OutcomesTest {
  private final Outcomes outcomes = new Outcomes();

  private OrderedFuture<Void> resolved() {
    OrderedFuture<Void> future = outcomes.newFuture();
    future.resolve(null, null);
    return future;
  }

  @Test
  void isFullOnlyWhileManyResultsWaitForABlockedCallback() {
    var released = new CompletableFuture<Void>();
    OrderedFuture<Void> first = resolved();
    first.thenRun(released::join);
    outcomes.complete(List.of(first));
    assertThat(outcomes.isFull()).isFalse();
    outcomes.complete(Stream.generate(this::resolved).limit(1 << 16).toList());
    assertThat(outcomes.isFull()).isTrue();

    OrderedFuture<Void> last = resolved();
    var drained = CompletableFuture.allOf(last); // unlike last.join(), this waits for its turn
    outcomes.complete(List.of(last));
    released.complete(null);
    drained.join();
    assertThat(outcomes.isFull()).isFalse();
  }
}
