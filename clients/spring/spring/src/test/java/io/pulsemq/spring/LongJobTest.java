package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.spring.listener.MqListenerContainer;
import java.lang.management.ManagementFactory;
import java.lang.management.ThreadInfo;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;

/** Listeners whose work is slow, asynchronous or absent. */
class LongJobTest extends BrokerFixture {
  private static final long QUIET_MILLIS = 300;

  private final Semaphore gate = new Semaphore(0);
  private final ThreadPoolExecutor executor =
      new ThreadPoolExecutor(2, 2, 0, TimeUnit.SECONDS, new LinkedBlockingQueue<>());

  @EnableAsync
  static class AsyncEnabled {}

  class AsyncJobs {
    @Async
    @MqListener(topic = "${t}", queue = true)
    public void on(String text, Acknowledgment ack) throws InterruptedException {
      block(text);
      ack.acknowledge();
    }
  }

  class AsyncRecords {
    @Async
    @MqListener(topic = "${t}")
    public void on(String text, Acknowledgment ack) throws InterruptedException {
      block(text);
      ack.acknowledge();
    }
  }

  @AfterEach
  void stopExecutor() {
    gate.release(10_000);
    context.close();
    executor.shutdown();
  }

  private void block(String text) throws InterruptedException {
    seen.add(text);
    gate.acquire();
  }

  private MqListenerContainer listenAsync(boolean queue) {
    context.register(AsyncEnabled.class);
    context.getBeanFactory().registerSingleton("taskExecutor", executor);
    return listen(queue ? new AsyncJobs() : new AsyncRecords());
  }

  private int nextAttempt() {
    return client.queueConsumer(topic, topic).poll(1, PATIENCE).get(0).attempt();
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aStopWaitsForAsyncCalls(boolean queue) {
    properties.setShutdownTimeout(PATIENCE);
    send("a", "b");
    MqListenerContainer container = listenAsync(queue);
    take(2);
    var stopped = new CompletableFuture<Boolean>();
    container.stop(() -> stopped.complete(true));
    assertThat(stopped.copy().completeOnTimeout(false, 1, TimeUnit.SECONDS).join()).isFalse();
    gate.release(2);
    stopped.join();
    assertThat(committed()).isEqualTo(2);
  }

  @Test
  void oneJobWaitsInABusyExecutorAndIsReleasedAtAStop() throws InterruptedException {
    properties.setShutdownTimeout(PATIENCE);
    send(IntStream.range(0, 50).boxed().toArray());
    MqListenerContainer container = listenAsync(true);
    take(2);
    eventually(() -> !executor.getQueue().isEmpty());
    assertThat(seen.poll(QUIET_MILLIS, TimeUnit.MILLISECONDS)).isNull();
    assertThat(executor.getQueue()).hasSize(1);

    container.stop(() -> {});
    eventually(() -> client.admin().describeQueue(topic).get(0).leased() == 2);
    gate.release(3);
    container.stop();
    eventually(() -> executor.getCompletedTaskCount() == 3);
    assertThat(seen).isEmpty();
    assertThat(nextAttempt()).isOne();
  }

  @Test
  void anUnboundedExecutorGetsALimitedNumberOfJobs() throws InterruptedException {
    executor.setMaximumPoolSize(1000);
    executor.setCorePoolSize(1000);
    properties.customizeQueue(queue -> queue.prefetch(1000));
    send(IntStream.range(0, 501).boxed().toArray());
    listenAsync(true);
    take(500);
    assertThat(seen.poll(QUIET_MILLIS, TimeUnit.MILLISECONDS)).isNull();
    gate.release();
    assertThat(take(1)).containsExactly("500");
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aJobThatOutlastsTheStopUsesNoAttempt(boolean async) {
    properties.setShutdownTimeout(Duration.ofMillis(10));
    send("a");
    MqListenerContainer container = async ? listenAsync(true) : listen(true, this::block);
    take(1);
    container.stop();
    assertThat(nextAttempt()).isOne();
  }

  @Test
  void aJobThatStopsTheListenerUsesAnAttempt() {
    send("a");
    MqListenerContainer container =
        listen(
            true,
            text -> {
              block(text);
              throw new NoClassDefFoundError("Missing");
            });
    take(1);
    gate.release();
    eventually(() -> container.getFailure().isPresent());
    container.stop();
    assertThat(nextAttempt()).isGreaterThan(1);
  }

  @Test
  void aBatchThatOutlastsThePollIntervalShrinks() {
    properties.customizeStream(stream -> stream.pollInterval(Duration.ofSeconds(1)));
    send(IntStream.range(0, 40).boxed().toArray());
    listen(
        new Object() {
          @MqListener(topic = "${t}", batch = true)
          void on(List<String> batch) throws InterruptedException {
            seen.add(batch.size());
            gate.acquire();
          }
        });
    take(1);
    eventually(() -> client.admin().describeGroup(topic).members().isEmpty());
    gate.release(10_000);
    assertThat((int) take(1).get(0)).isLessThanOrEqualTo(10);
    eventually(() -> committed() == 40);
  }

  @Test
  void idleThreadsDoNotWakeUp() {
    properties.setConcurrency(8);
    listen(true, seen::add);
    eventually(
        () -> {
          long before = waitsOfListenerThreads();
          Thread.sleep(QUIET_MILLIS);
          return before >= 8 && waitsOfListenerThreads() == before;
        });
    send("a");
    assertThat(take(1)).containsExactly("a");
  }

  private static long waitsOfListenerThreads() {
    return Stream.of(ManagementFactory.getThreadMXBean().dumpAllThreads(false, false, 0))
        .filter(thread -> thread.getThreadName().startsWith("bean.on-"))
        .mapToLong(ThreadInfo::getWaitedCount)
        .sum();
  }
}
