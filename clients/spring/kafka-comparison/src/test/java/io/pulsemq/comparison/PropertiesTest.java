package io.pulsemq.comparison;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.spring.MqListener;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.function.Function;
import org.springframework.context.Lifecycle;
import org.springframework.kafka.annotation.KafkaListener;

/** Compares the properties that have the same name under both prefixes. */
class PropertiesTest extends Comparison {
  /** The methods that both libraries' Acknowledgment types have. */
  record Ack(Runnable acknowledge, Consumer<Duration> nack) {}

  private static Object manualListener(BiConsumer<String, Ack> action) {
    return new Object() {
      @KafkaListener(topics = "${t}", groupId = "${t}")
      void on(String text, org.springframework.kafka.support.Acknowledgment ack) {
        action.accept(text, new Ack(ack::acknowledge, ack::nack));
      }

      @MqListener(topic = "${t}", group = "${t}")
      void on(String text, io.pulsemq.spring.Acknowledgment ack) {
        action.accept(text, new Ack(ack::acknowledge, ack::nack));
      }
    };
  }

  /**
   * Delivers a, b and c in one poll and d in a later one, without timed commits. Returns the values
   * that the listener saw, followed by the committed offset after shutdown.
   */
  private static List<Object> withAckMode(Run run, String mode, Object bean) {
    run.send("a", "b", "c");
    run.start(
        bean,
        "listener.ack-mode=" + mode,
        "spring.kafka.listener.ack-time=1h",
        "mq.consumer.commit-interval=1h");
    run.awaitSeen(3);
    run.send("d");
    run.awaitSeen(4);
    run.stop();
    run.seen.add(run.committed());
    return run.seen;
  }

  private static Function<Run, Object> commits(String mode) {
    return run -> withAckMode(run, mode, listener(text -> run.seen.add(run.committed())));
  }

  private static Function<Run, Object> commitsAfterAcking(String mode, String... texts) {
    return run ->
        withAckMode(
            run,
            mode,
            manualListener(
                (text, ack) -> {
                  if (List.of(texts).contains(text)) {
                    ack.acknowledge().run();
                  }
                  run.seen.add(run.committed());
                }));
  }

  @Same("listener.ack-mode")
  void recordModeCommitsAfterEachCall() {
    same(List.of(0, 1, 2, 3, 4), commits("record"));
  }

  @Same("listener.ack-mode")
  void batchModeCommitsAfterEachPoll() {
    same(List.of(0, 0, 0, 3, 4), commits("batch"));
  }

  @Same("listener.ack-mode")
  void timeModeWaitsForTheIntervalOrShutdown() {
    same(List.of(0, 0, 0, 0, 4), commits("time"));
  }

  @Same({"listener.ack-mode", "Acknowledgment"})
  void manualModeWaitsForTheIntervalInsteadOfThePoll() {
    compare(List.of(0, 0, 0, 2, 2), List.of(0, 0, 0, 0, 2), commitsAfterAcking("manual", "a", "b"));
  }

  @Same({"listener.ack-mode", "Acknowledgment"})
  void manualImmediateModeCommitsInTheAck() {
    same(List.of(1, 2, 2, 2, 2), commitsAfterAcking("manual_immediate", "a", "b"));
  }

  @Same("Acknowledgment")
  void anAckDoesNotCoverEarlierMessages() {
    var onlyB = commitsAfterAcking("manual_immediate", "b");
    compare(List.of(0, 2, 2, 2, 2), List.of(0, 0, 0, 0, 0), onlyB);
  }

  @Same("Acknowledgment")
  void aNackRedeliversInOrder() {
    same(
        List.of("a", "b", "b", "c"),
        run -> {
          run.send("a", "b", "c");
          run.start(
              manualListener(
                  (text, ack) -> {
                    run.seen.add(text);
                    if (run.seen.size() == 2) {
                      ack.nack().accept(Duration.ofMillis(10));
                    } else {
                      ack.acknowledge().run();
                    }
                  }),
              "listener.ack-mode=manual",
              "spring.kafka.listener.poll-timeout=50ms");
          return run.awaitSeen(4);
        });
  }

  @Same({"batch", "consumer.max-poll-records"})
  void aBatchHasAtMostMaxPollRecords() {
    same(
        List.of(List.of("a", "b"), List.of("c", "d"), List.of("e")),
        run -> {
          run.send("a", "b", "c", "d", "e");
          run.start(
              new Object() {
                @KafkaListener(topics = "${t}", groupId = "${t}", batch = "true")
                @MqListener(topic = "${t}", group = "${t}", batch = true)
                void on(List<String> texts) {
                  run.seen.add(texts);
                }
              },
              "consumer.max-poll-records=2");
          return run.awaitSeen(3);
        });
  }

  @Same("consumer.max-poll-interval")
  void aSlowListenerLeavesItsGroupAndRejoins() {
    same(
        List.of("a", "b"),
        run -> {
          run.send("a");
          run.start(
              listener(
                  text -> {
                    if (run.seen.isEmpty()) {
                      Run.eventually(() -> run.admin.describeGroup(run.topic).members().isEmpty());
                      run.send("b");
                    }
                    run.seen.add(text);
                  }),
              "consumer.max-poll-interval=1s");
          Run.eventually(() -> run.seen.contains("b"));
          return run.seen.stream().distinct().toList();
        });
  }

  @Same({"autoStartup", "listener.auto-startup", "listener.concurrency"})
  void listenersInheritPropertiesUnlessTheyOverrideThem() {
    same(
        List.of(false, true, 2L),
        run -> {
          run.start(
              new Object() {
                @KafkaListener(id = "late", topics = "${t}", groupId = "${t}")
                @MqListener(id = "late", topic = "${t}", group = "${t}")
                void late(String text) {
                  run.seen.add(Thread.currentThread());
                }

                @KafkaListener(id = "now", topics = "${t}", groupId = "${t}2", autoStartup = "true")
                @MqListener(id = "now", topic = "${t}", group = "${t}2", autoStartup = "true")
                void now(String text) {}
              },
              "listener.auto-startup=false",
              "listener.concurrency=2");
          Lifecycle late = run.library.container(run.context, "late");
          Lifecycle now = run.library.container(run.context, "now");
          boolean startedByItself = late.isRunning();
          late.start();
          return List.of(startedByItself, now.isRunning(), run.countThreads());
        });
  }

  @Same("listener.missing-topics-fatal")
  void aMissingTopicFailsStartupOnlyIfItIsFatal() {
    same(
        List.of("a"),
        run -> {
          run.admin.deleteTopic(run.topic);
          Object bean = listener(run.seen::add);
          assertThatThrownBy(() -> run.start(bean, "listener.missing-topics-fatal=true"))
              .hasStackTraceContaining(run.topic);
          run.listen(bean);
          run.admin.createTopic(run.topic, 1);
          run.library.send(run.context, run.topic, "k");
          return run.awaitSeen(1);
        });
  }

  private static void sendWithTls(Run run, Path certificates) {
    run.start(
        new Object(),
        "ssl.bundle=broker",
        "template.default-topic=" + run.topic,
        "spring.kafka.security.protocol=SSL",
        "spring.ssl.bundle.pem.broker.truststore.certificate=" + certificates.resolve("ca.pem"));
    run.library.sendDefault(run.context, "a");
  }

  @Same({"bootstrap-servers", "ssl.bundle", "template.default-topic"})
  void theTemplateSendsToItsDefaultTopicIfTheBundleTrustsTheBroker() {
    Path otherCa = Broker.issueCertificates();
    same(
        List.of("null=a"),
        run -> {
          assertThatThrownBy(() -> sendWithTls(run, otherCa)).hasStackTraceContaining("PKIX");
          run.context.close();
          sendWithTls(run, Broker.CERTIFICATES);
          return run.read(run.topic);
        });
  }

  private static List<String> observeOneMessage(Run run) {
    List<String> started = run.context.getBean(Observations.class).started;
    started.clear();
    run.library.send(run.context, run.topic, "k");
    run.awaitSeen(1);
    return List.copyOf(started);
  }

  @Same({"listener.observation-enabled", "template.observation-enabled"})
  void observationsAreEnabledSeparately() {
    for (String enabled : List.of("listener", "template")) {
      same(
          List.of(enabled),
          run -> {
            run.start(
                listener(run.seen::add),
                "listener.observation-enabled=" + enabled.equals("listener"),
                "template.observation-enabled=" + enabled.equals("template"));
            return observeOneMessage(run);
          });
    }
  }

  @Same({"listener.observation-enabled", "template.observation-enabled"})
  void onlyTheStarterObservesByDefault() {
    compare(
        List.of(),
        List.of("template", "listener"),
        run -> {
          run.listen(listener(run.seen::add));
          return observeOneMessage(run);
        });
  }
}
