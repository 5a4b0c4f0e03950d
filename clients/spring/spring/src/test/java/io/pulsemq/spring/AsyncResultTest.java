package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.Position;
import io.pulsemq.spring.listener.DefaultErrorHandler;
import io.pulsemq.spring.listener.MqListenerContainer;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.util.Assert;
import org.springframework.util.backoff.FixedBackOff;
import reactor.core.publisher.Mono;

class AsyncResultTest extends BrokerFixture {
  private final BlockingQueue<CompletableFuture<String>> pending = new LinkedBlockingQueue<>();

  private CompletableFuture<String> begin(String text) {
    var future = new CompletableFuture<String>();
    seen.add(text);
    pending.add(future);
    return future;
  }

  private MqListenerContainer listenWith(boolean queue, boolean mono) {
    if (mono) {
      return listen(
          queue
              ? new Object() {
                @MqListener(topic = "${t}", queue = true)
                Mono<Void> on(String text) {
                  return Mono.fromFuture(() -> begin(text)).then();
                }
              }
              : new Object() {
                @MqListener(topic = "${t}")
                Mono<String> on(String text) {
                  return Mono.fromFuture(() -> begin(text));
                }
              });
    }
    return listen(
        queue
            ? new Object() {
              @MqListener(topic = "${t}", queue = true)
              CompletionStage<String> on(String text) {
                return begin(text);
              }
            }
            : new Object() {
              @MqListener(topic = "${t}")
              Future<String> on(String text) {
                return begin(text);
              }
            });
  }

  @ParameterizedTest
  @CsvSource({"true,true", "true,false", "false,true", "false,false"})
  void twoFailingMessagesAreBothRetriedAndRecovered(boolean queue, boolean mono) throws Exception {
    List<String> recovered = new CopyOnWriteArrayList<>();
    var handler = new DefaultErrorHandler(new FixedBackOff(1, 1));
    handler.setRecoverer((record, failure) -> recovered.add(record.text() + " " + failure));
    properties.setErrorHandler(handler);
    send("a", "b");
    listenWith(queue, mono);
    for (int i = 0; i < 4; i++) {
      pending.take().completeExceptionally(new IOException());
    }
    eventually(() -> committed() == 2);
    assertThat(seen).containsExactlyInAnyOrder("a", "a", "b", "b");
    assertThat(recovered).containsOnly("a java.io.IOException", "b java.io.IOException");
  }

  @ParameterizedTest
  @CsvSource({"true,3", "false,1"})
  void shutdownWaitsForABoundedNumberOfCalls(boolean queue, int concurrency) {
    properties.setConcurrency(concurrency);
    properties.setShutdownTimeout(PATIENCE);
    send("a", "b", "c", "d", "e");
    MqListenerContainer container = listenWith(queue, false);
    eventually(() -> pending.size() >= concurrency);
    var stopped = new CompletableFuture<Void>();
    container.stop(() -> stopped.complete(null));
    assertThat(committed()).isZero();
    assertThat(stopped).isNotDone();
    pending.forEach(future -> future.complete(""));
    stopped.join();
    assertThat(seen).hasSize(concurrency);
    eventually(() -> committed() == concurrency);
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void theShutdownTimeoutCancelsTheWork(boolean mono) throws Exception {
    properties.setShutdownTimeout(Duration.ZERO);
    send("a");
    MqListenerContainer container = listenWith(mono, mono);
    CompletableFuture<String> future = pending.take();
    container.stop();
    eventually(future::isCancelled);
    assertThat(committed()).isZero();
  }

  @Test
  void aMonoListenerThatThrowsIsRetriedAndItsValueIsSent() {
    properties.setReplyTemplate(template);
    properties.setErrorHandler(new DefaultErrorHandler(new FixedBackOff(1, 1)));
    client.admin().createTopic(topic + ".out", 1);
    send("", "a");
    listen(
        new Object() {
          @MqListener(topic = "${t}")
          @SendTo("${t}.out")
          Mono<String> on(String text, @Header(MqHeaders.DELIVERY_ATTEMPT) int attempt) {
            Assert.state(attempt > 1, "not yet");
            return text.isEmpty() ? Mono.empty() : Mono.just(text + attempt);
          }
        });
    assertThat(client.consumer(topic + ".out", Position.EARLIEST).iterator().next().text())
        .isEqualTo("a2");
  }

  @EnableAsync
  static class Rejecting {
    @Async
    @MqListener(topic = "${t}")
    CompletableFuture<Void> on(Acknowledgment acknowledgment) {
      acknowledgment.reject("out of stock");
      acknowledgment.acknowledge();
      return CompletableFuture.completedFuture(null);
    }
  }

  @Test
  void anotherThreadCanRejectInAConsumerGroup() {
    send("a");
    start(Rejecting.class);
    assertThat(deadLetter().header("mq-reason")).contains("rejected: out of stock");
  }
}
