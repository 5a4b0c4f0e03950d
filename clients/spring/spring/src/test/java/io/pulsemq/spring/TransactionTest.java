package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.Position;
import io.pulsemq.TransactionAbortedException;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Listeners that acknowledge their messages in a PulseMQ transaction. */
class TransactionTest extends BrokerFixture {
  private final String out = topic + ".out";
  private final Set<String> tried = ConcurrentHashMap.newKeySet();

  @BeforeEach
  void sendInput() {
    client.admin().createTopic(out, 1);
    send("a", "aborts", "throws", "rejected", "b");
  }

  /** Catches every abort. Each kind of failure happens the first time that its text arrives. */
  private void process(List<String> texts, Acknowledgment ack) {
    List<String> fresh = texts.stream().filter(tried::add).toList();
    try {
      client.transact(
          tx -> {
            ack.acknowledgeIn(tx);
            texts.forEach(text -> tx.send(out, text));
            if (fresh.contains("aborts") || texts.contains("rejected")) {
              tx.send("nowhere", "lost");
            }
          });
    } catch (TransactionAbortedException e) {
      if (texts.equals(List.of("rejected"))) {
        ack.reject("it always aborts");
      }
      return;
    }
    seen.addAll(texts);
    if (fresh.contains("throws")) {
      throw new IllegalStateException("after the commit");
    }
  }

  private void expectEachOnce() {
    take(4);
    assertThat(deadLetter().text()).isEqualTo("rejected");
    client.transact(tx -> tx.send(out, "end"));
    var output = client.consumer(out, Position.EARLIEST).iterator();
    assertThat(Stream.generate(() -> output.next().text()).takeWhile(text -> !text.equals("end")))
        .containsExactlyInAnyOrder("a", "aborts", "throws", "b");
  }

  @Test
  void jobsTakeEffectOnce() {
    listen(
        new Object() {
          @MqListener(topic = "${t}", queue = true)
          void on(String text, Acknowledgment ack) {
            process(List.of(text), ack);
          }
        });
    expectEachOnce();
  }

  @Test
  void recordsTakeEffectOnce() {
    listen(
        new Object() {
          @MqListener(topic = "${t}")
          void on(String text, Acknowledgment ack) {
            process(List.of(text), ack);
          }
        });
    expectEachOnce();
    eventually(() -> committed() == 5);
  }

  @Test
  void rejectingAJobAbortsItsTransaction() {
    listen(
        new Object() {
          @MqListener(topic = "${t}", queue = true)
          void on(String text, Acknowledgment ack) {
            try {
              client.transact(
                  tx -> {
                    ack.acknowledgeIn(tx);
                    ack.reject("invalid");
                  });
            } catch (TransactionAbortedException e) {
              seen.add(e.getMessage());
            }
          }
        });
    assertThat(take(1).get(0)).asString().contains("INVALID_TRANSACTION_STATE");
    assertThat(deadLetter().text()).isEqualTo("a");
  }

  @Test
  void batchesTakeEffectOnce() {
    listen(
        new Object() {
          @MqListener(topic = "${t}", batch = true)
          void on(List<String> texts, Acknowledgment ack) {
            process(texts, ack);
          }
        });
    expectEachOnce();
  }
}
