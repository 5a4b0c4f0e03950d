package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.spring.listener.MqListenerContainer;
import io.pulsemq.spring.listener.MqListenerRegistry;
import java.lang.management.ManagementFactory;
import java.lang.management.ThreadInfo;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;

/** Listeners whose work is slow, asynchronous or absent. */
class LongJobTest extends BrokerFixture {
  private static final long QUIET_MILLIS = 300;

  private final Semaphore gate = new Semaphore(0);
  private ThreadPoolExecutor executor =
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

  class Throwing {
    @Async
    @MqListener(topic = "${t}", queue = true)
    public void on(@Header(MqHeaders.DELIVERY_ATTEMPT) int attempt, Acknowledgment ack) {
      seen.add(attempt);
      switch (attempt) {
        case 1 -> throw new IllegalStateException("declined");
        case 2 -> throw new NoClassDefFoundError("Missing");
        default -> ack.acknowledge();
      }
    }
  }

  class Stopping {
    @Async
    @MqListener(topic = "${t}", queue = true)
    public void on(Acknowledgment ack) {
      context.getBean(MqListenerRegistry.class).getListenerContainer("bean.on").stop();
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
    return listenOnExecutor(queue ? new AsyncJobs() : new AsyncRecords());
  }

  private MqListenerContainer listenOnExecutor(Object bean) {
    context.register(AsyncEnabled.class);
    context.getBeanFactory().registerSingleton("taskExecutor", executor);
    return listen(bean);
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
  void anAsyncJobThatThrowsIsRetried() {
    send("a");
    MqListenerContainer container = listenOnExecutor(new Throwing());
    assertThat(take(3)).containsExactly(1, 2, 3);
    assertThat(container.getRetries()).isEqualTo(2);
  }

  @Test
  void anAsyncListenerCanStopItsContainer() {
    properties.setShutdownTimeout(PATIENCE);
    send("a");
    MqListenerContainer container = listenOnExecutor(new Stopping());
    eventually(() -> !container.isRunning());
    container.stop();
    assertThat(committed()).isOne();
  }

  @Test
  void aPoolGrowsAndItsRejectionsUseNoAttempts() {
    var rejected = new Semaphore(0);
    executor = new ThreadPoolExecutor(2, 6, 1, TimeUnit.HOURS, new LinkedBlockingQueue<>(10));
    executor.setRejectedExecutionHandler(
        (task, pool) -> {
          rejected.release();
          throw new RejectedExecutionException();
        });
    send(IntStream.range(0, 20).boxed().toArray());
    final MqListenerContainer container = listenAsync(true);
    take(6);
    eventually(rejected::tryAcquire);
    gate.release(20);
    eventually(() -> committed() == 20);
    assertThat(container.getRetries()).isZero();
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void anIdleListenerReleasesWaitingJobs(boolean pause) {
    properties.setShutdownTimeout(PATIENCE);
    send("a", "b", "c");
    MqListenerContainer container = listenAsync(true);
    take(2);
    eventually(() -> executor.getQueue().size() == 1);
    if (pause) {
      container.pause();
    } else {
      container.stop(() -> {});
    }
    assertThat(nextAttempt()).isOne();
  }

  @Test
  void fewJobsWaitInABusyExecutorAndAreReleasedAtAStop() throws InterruptedException {
    properties.setShutdownTimeout(PATIENCE);
    send(IntStream.range(0, 50).boxed().toArray());
    MqListenerContainer container = listenAsync(true);
    take(2);
    eventually(() -> executor.getQueue().size() >= 32);
    assertThat(seen.poll(QUIET_MILLIS, TimeUnit.MILLISECONDS)).isNull();
    assertThat(executor.getQueue()).hasSize(32);

    container.stop(() -> {});
    eventually(() -> client.admin().describeQueue(topic).get(0).leased() == 2);
    gate.release(3);
    container.stop();
    eventually(() -> executor.getCompletedTaskCount() == 34);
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

  private static void timeOutSoon(QueueConsumer.Builder queue) {
    queue.ackTimeout(Duration.ofSeconds(2)).handleTimeout(Duration.ofMillis(500));
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void theHandleTimeoutInterruptsAListener(boolean async) {
    properties.customizeQueue(LongJobTest::timeOutSoon);
    send("a");
    MqListenerContainer container = async ? listenAsync(true) : listen(true, this::block);
    assertThat(take(2)).containsExactly("a", "a");
    assertThat(container.getRetries()).isPositive();
  }

  @Test
  void aListenerThatReturnsAfterTheHandleTimeoutIsRetried() {
    properties.customizeQueue(LongJobTest::timeOutSoon);
    send("a");
    listen(
        true,
        text -> {
          try {
            block(text);
          } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
          }
        });
    assertThat(take(2)).containsExactly("a", "a");
  }

  @Test
  void aHungJobDoesNotFailTheRestOfItsBatch() {
    properties.customizeQueue(queue -> timeOutSoon(queue.prefetch(10)));
    send("hung", "healthy");
    listen(
        new Object() {
          @MqListener(topic = "${t}", queue = true, batch = true)
          void on(List<String> batch) throws InterruptedException {
            gate.acquire(batch.contains("hung") ? 1 : 0);
            seen.add(batch);
          }
        });
    assertThat(take(1)).containsExactly(List.of("healthy"));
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
