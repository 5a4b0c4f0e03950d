package io.pulsemq.comparison;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.spring.MqListener;
import jakarta.validation.Valid;
import jakarta.validation.constraints.Positive;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.messaging.handler.annotation.Payload;

/** Compares the attributes and parameters of listeners. */
class AnnotationsTest extends Comparison {
  record Order(@Positive int count) {}

  /** A bean that knows its own topic. */
  public record Subscriber(String topic, List<Object> seen) {
    @KafkaListener(topics = "#{__listener.topic}", groupId = "#{__listener.topic}")
    @MqListener(topic = "#{__listener.topic}", group = "#{__listener.topic}")
    void on(String text) {
      seen.add(text);
    }
  }

  @Test
  void aKeySelectsTheSamePartition() {
    var partitions =
        results(
            run -> {
              run.admin.createTopic(run.topic + ".wide", 7);
              run.listen(new Object());
              return Stream.of("a", "ab", "abc", "abcd", "order-7", "café", "")
                  .map(key -> run.library.send(run.context, run.topic + ".wide", key))
                  .toList();
            });
    assertThat(partitions.get(1)).isEqualTo(partitions.get(0));
  }

  @Same("id")
  void theIdNamesTheContainerButNotTheGroup() {
    compare(
        List.of("billing"),
        List.of("default-mq"),
        run -> {
          run.send("a");
          run.listen(
              new Object() {
                @KafkaListener(id = "billing", topics = "${t}")
                @MqListener(id = "billing", topic = "${t}")
                void on(String text) {
                  run.seen.add(text);
                }
              });
          run.awaitSeen(1);
          assertThat(run.library.container(run.context, "billing").isRunning()).isTrue();
          return run.admin.groups().stream()
              .filter(group -> group.matches("billing|default-.*"))
              .filter(group -> !run.admin.describeGroup(group).members().isEmpty())
              .toList();
        });
  }

  @Same("concurrency")
  void concurrencySpreadsPartitionsOverThreads() {
    same(
        2L,
        run -> {
          run.listen(
              new Object() {
                @KafkaListener(topics = "${t}", groupId = "${t}", concurrency = "2")
                @MqListener(topic = "${t}", group = "${t}", concurrency = "2")
                void on(String text) {
                  run.seen.add(Thread.currentThread());
                }
              });
          return run.countThreads();
        });
  }

  @Same("containerFactory")
  void aNamedFactorySuppliesTheSettings() {
    same(
        2L,
        run -> {
          run.listen(
              new Object() {
                @KafkaListener(topics = "${t}", groupId = "${t}", containerFactory = "custom")
                @MqListener(topic = "${t}", group = "${t}", containerFactory = "custom")
                void on(String text) {
                  run.seen.add(Thread.currentThread());
                }
              });
          return run.countThreads();
        });
  }

  @Same("#{__listener}")
  void expressionsCanReadTheBean() {
    same(
        List.of("a"),
        run -> {
          run.send("a");
          run.listen(new Subscriber(run.topic, run.seen));
          return run.awaitSeen(1);
        });
  }

  @Same("@Valid")
  void anInvalidPayloadIsDeadLetteredInsteadOfSkipped() {
    compare(
        List.of(),
        List.of("k={\"count\":0}"),
        run -> {
          String dead = run.topic + ".dead";
          run.admin.createTopic(dead, 1);
          run.admin.alterTopic(run.topic, Map.of("dead.letter.topic", dead));
          run.send("{\"count\":1}", "{\"count\":0}", "{\"count\":2}");
          run.listen(
              new Object() {
                @KafkaListener(
                    topics = "${t}",
                    groupId = "${t}",
                    containerFactory = "custom",
                    concurrency = "1")
                @MqListener(topic = "${t}", group = "${t}")
                void on(@Payload @Valid Order order) {
                  run.seen.add(order.count());
                }
              });
          assertThat(run.awaitSeen(2)).containsExactly(1, 2);
          return run.read(dead);
        });
  }
}
