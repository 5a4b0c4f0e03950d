package io.pulsemq.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.pulsemq.MqClient;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.admin.GroupInfo;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.RebalanceListener;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.spring.convert.JsonMqMessageConverter;
import io.pulsemq.spring.listener.MqErrorHandler;
import io.pulsemq.spring.listener.MqListenerContainer;
import io.pulsemq.spring.listener.MqListenerContainerFactory;
import io.pulsemq.spring.listener.MqListenerEndpoint;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import tools.jackson.databind.json.JsonMapper;

class LifecycleTest extends BrokerFixture {
  private final Semaphore gate = new Semaphore(0);

  private void block(String text) throws InterruptedException {
    seen.add(text);
    gate.acquire();
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void concurrency(boolean queue) {
    client.admin().growTopic(topic, 3);
    properties.setConcurrency(3);
    listen(queue, this::block);
    eventually(() -> queue || client.admin().groups().contains(topic) && isSharedByThree());
    IntStream.range(0, 3)
        .forEach(n -> template.send(ProducerRecord.of(topic, "" + n).withPartition(n)));
    assertThat(take(3)).containsOnly("0", "1", "2");
    gate.release(3);
  }

  private boolean isSharedByThree() {
    GroupInfo group = client.admin().describeGroup(topic);
    return !group.rebalancing() && group.members().size() == 3;
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void pauseAndResumeById(boolean queue) throws InterruptedException {
    send("a", "b", "c");
    MqListenerContainer container = listen(queue, this::block);
    take(1);
    container.pause();
    gate.release(3);
    eventually(() -> committed() == 1);
    assertThat(seen.poll(300, TimeUnit.MILLISECONDS)).isNull();
    container.resume();
    assertThat(take(2)).containsOnly("b", "c");
  }

  @Test
  void aPauseKeepsTheRestOfThePoll() {
    send("a", "b", "c");
    MqListenerContainer container = listen(false, this::block);
    take(1);
    container.pause();
    gate.release(3);
    eventually(() -> committed() == 1);
    client.admin().deleteRecords(new Partition(topic, 0), 3); // A second download would fail.
    container.resume();
    assertThat(take(2)).containsExactly("b", "c");
  }

  @Test
  void aBatchListenerCommitsPastAnExpiredMessage() {
    send("a");
    var expired = ProducerRecord.of(topic, "expired").withExpiresAt(Instant.ofEpochSecond(1));
    client.producer(topic).send(expired).join();
    listen(
        new Object() {
          @MqListener(topic = "${t}", batch = true)
          void on(List<String> texts) {
            seen.addAll(texts);
          }
        });
    assertThat(take(1)).containsExactly("a");
    eventually(() -> committed() == 2);
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aStopFinishesTheRecordAtHandAndAStartGoesOn(boolean queue) {
    properties.setAutoStartup(false);
    send("a", "b");
    MqListenerContainer container = listen(queue, this::block);
    assertThat(container.isRunning()).isFalse();
    container.start();
    take(1);
    var stopped = CompletableFuture.runAsync(context::stop);
    eventually(() -> !container.isRunning());
    assertThat(stopped).isNotDone();
    gate.release(2);
    stopped.join();
    assertThat(committed()).isOne();
    assertThat(client.admin().describeGroup(topic).members()).isEmpty();
    container.start();
    assertThat(take(1)).containsExactly("b");
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void theRecordOfAListenerThatOutlastsTheStopComesAgain(boolean queue) {
    properties.setShutdownTimeout(Duration.ofMillis(10));
    properties.setErrorHandler((delivery, failure) -> new MqErrorHandler.Recovered());
    send("a");
    MqListenerContainer container = listen(queue, this::block);
    take(1);
    container.stop();
    container.start();
    assertThat(take(1)).containsExactly("a");
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void theInterruptOfAStopDoesNotReachTheErrorHandler(boolean queue) throws InterruptedException {
    properties.setShutdownTimeout(Duration.ZERO);
    properties.setErrorHandler(
        (delivery, failure) -> {
          seen.add(failure);
          return new MqErrorHandler.Recovered();
        });
    send("a");
    MqListenerContainer container =
        listen(
            queue,
            text -> {
              seen.add(Thread.currentThread());
              gate.acquire();
            });
    var worker = (Thread) take(1).get(0);
    container.stop();
    worker.join();
    assertThat(seen).isEmpty();
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void anInterruptFlagDoesNotStopTheListener(boolean queue) {
    MqListenerContainer container =
        listen(
            queue,
            text -> {
              seen.add(text);
              Thread.currentThread().interrupt();
            });
    send("a");
    eventually(() -> committed() == 1);
    send("b");
    assertThat(take(2)).containsExactly("a", "b");
    assertThat(container.getFailure()).isEmpty();
  }

  @Test
  void aRebalanceWaitsOnlyForTheCurrentMessage() {
    var first = new CompletableFuture<GroupConsumer>();
    properties.setRebalanceListener(
        new RebalanceListener() {
          @Override
          public void onAssigned(GroupConsumer member, Set<Partition> partitions) {
            first.complete(member);
          }
        });
    send("a", "b", "c");
    listen(
        new Object() {
          @MqListener(topic = {"${t}", "${t}.dead"})
          void on(String text) throws InterruptedException {
            block(text);
          }
        });
    take(1);
    // The second consumer reads only one of the two topics, so that is the one that moves.
    GroupConsumer second = client.groupConsumer(topic, topic);
    eventually(() -> first.join().isRebalanceWaiting());
    gate.release(3);
    assertThat(second.poll(1, PATIENCE).get(0).text()).isEqualTo("b");
    assertThat(seen).isEmpty();
  }

  /** A worker without a web server, whose listener fails permanently. */
  static class FailingWorker {
    public static void main(String[] arguments) {
      MqClient client = MqClient.connect(arguments[0]);
      var factory =
          new MqListenerContainerFactory(client, new JsonMqMessageConverter(JsonMapper.shared()));
      MqListenerEndpoint.Listener failing =
          (deliveries, acknowledgment) -> {
            throw new NoClassDefFoundError("Missing");
          };
      MqListenerContainer container =
          factory.createContainer(
              new MqListenerEndpoint(
                  "failing", arguments[1], List.of(arguments[1]), "", true, false, failing));
      container.start();
      if (arguments[2].equals("stop")) {
        await().atMost(Duration.ofMinutes(2)).until(() -> container.getFailure().isPresent());
        container.stop();
      }
    }
  }

  @ParameterizedTest
  @CsvSource({"return, 1", "stop, 0"})
  void aFailedWorkerExitsWithOneUnlessItIsStopped(String ending, int code) throws IOException {
    send("a");
    String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
    Process worker =
        new ProcessBuilder(
                java,
                "-cp",
                System.getProperty("java.class.path"),
                FailingWorker.class.getName(),
                BROKER.address(),
                topic,
                ending)
            .redirectErrorStream(true)
            .start();
    try {
      assertThat(new String(worker.getInputStream().readAllBytes(), UTF_8))
          .contains(code == 1 ? "exiting with code 1" : "failed and is stopping");
      assertThat(worker.onExit().join().exitValue()).isEqualTo(code);
    } finally {
      worker.destroyForcibly();
    }
  }

  @Test
  void rebalanceListener() {
    properties.setRebalanceListener(
        new RebalanceListener() {
          @Override
          public void onAssigned(GroupConsumer consumer, Set<Partition> partitions) {
            partitions.forEach(each -> consumer.seek(each, Position.offset(1)));
          }

          @Override
          public void onRevoked(GroupConsumer consumer, Set<Partition> partitions) {
            seen.addAll(partitions);
          }
        });
    send("skipped", "read");
    listen(false, seen::add);
    assertThat(take(1)).containsExactly("read");
    context.close();
    assertThat(seen).containsExactly(new Partition(topic, 0));
  }
}
