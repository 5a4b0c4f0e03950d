package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.OutcomeUnknownException;
import io.pulsemq.Position;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Test;

/** Listeners that are interrupted during a commit, so that they cannot know its outcome. */
class UnknownOutcomeTest extends BrokerFixture {
  private static final CommitProxy PROXY = new CommitProxy();

  private final String out = topic + ".out";

  /** For each of the next commits, whether it really succeeds. */
  private final Queue<Boolean> outcomes = new ConcurrentLinkedQueue<>();

  private final AtomicInteger unknown = new AtomicInteger();
  private volatile boolean rethrow;

  @Override
  String address() {
    return PROXY.address();
  }

  @AfterAll
  static void stopProxy() throws IOException {
    PROXY.close();
  }

  private void process(List<String> texts, Acknowledgment ack) {
    Thread listener = Thread.currentThread();
    var returned = new CountDownLatch(1);
    if (!outcomes.isEmpty()) {
      PROXY.atNextCommit.set(
          () -> {
            boolean commits = outcomes.remove();
            listener.interrupt();
            returned.await();
            return commits;
          });
    }
    try {
      client.transact(
          PATIENCE,
          tx -> {
            ack.acknowledgeIn(tx);
            texts.forEach(text -> tx.send(out, text));
          });
    } catch (OutcomeUnknownException e) {
      unknown.incrementAndGet();
      ack.acknowledge(); // This must not override the transaction.
      if (rethrow) {
        throw e;
      }
    } finally {
      PROXY.atNextCommit.set(null);
      returned.countDown();
    }
  }

  private void expectEachOnce(Object bean) {
    client.admin().createTopic(out, 1);
    outcomes.addAll(List.of(false, true));
    send("a", "b");
    listen(bean);
    eventually(() -> unknown.get() == 2);

    rethrow = true;
    outcomes.addAll(List.of(false, true));
    send("c", "d");
    eventually(() -> unknown.get() == 4);

    var reader = client.consumer(out, Position.EARLIEST);
    List<String> output = new ArrayList<>();
    send("e");
    eventually(
        () -> {
          reader.poll(100, Duration.ofMillis(10)).forEach(record -> output.add(record.text()));
          return output.containsAll(List.of("a", "b", "c", "d", "e"));
        });
    assertThat(output).hasSize(5);
  }

  private Object queueListener() {
    return new Object() {
      @MqListener(topic = "${t}", queue = true)
      void on(String text, Acknowledgment ack) {
        process(List.of(text), ack);
      }
    };
  }

  @Test
  void jobsTakeEffectOnce() {
    expectEachOnce(queueListener());
  }

  @Test
  void jobsTakeEffectOnceWithImmediateAcks() {
    properties.setAckMode(AckMode.MANUAL_IMMEDIATE);
    expectEachOnce(queueListener());
  }

  @Test
  void recordsTakeEffectOnce() {
    expectEachOnce(
        new Object() {
          @MqListener(topic = "${t}")
          void on(String text, Acknowledgment ack) {
            process(List.of(text), ack);
          }
        });
    eventually(() -> committed() == 5);
  }

  @Test
  void batchesTakeEffectOnce() {
    expectEachOnce(
        new Object() {
          @MqListener(topic = "${t}", batch = true)
          void on(List<String> texts, Acknowledgment ack) {
            process(texts, ack);
          }
        });
  }
}
