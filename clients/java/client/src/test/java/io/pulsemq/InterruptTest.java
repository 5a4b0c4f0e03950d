package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.queue.QueueMessage;
import java.util.ArrayList;
import java.util.List;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Test;

/** Tests loops whose code catches InterruptedException, restores the flag and returns. */
class InterruptTest extends GroupFixture {
  private final List<String> seen = new ArrayList<>();

  private void work(String text, Runnable ack) {
    seen.add(text);
    if (text.equals("b")) {
      Thread.currentThread().interrupt();
    } else {
      ack.run();
    }
  }

  private static void assertInterrupted(ThrowingCallable loop) {
    try {
      assertThatThrownBy(loop)
          .isInstanceOfSatisfying(
              MqException.class, e -> assertThat(e.kind()).isEqualTo(MqException.Kind.INTERRUPTED));
    } finally {
      assertThat(Thread.interrupted()).isTrue();
    }
  }

  @Test
  void groupLoopContinuesWithTheInterruptedMessage() {
    send(0, "a", "b", "c");
    GroupConsumer consumer = group().build();
    assertInterrupted(
        () -> consumer.forEach(record -> work(record.text(), () -> consumer.ack(record))));
    assertThat(consumer.iterator().next().text()).isEqualTo("b");
  }

  @Test
  void groupPollReturnsNoBufferedMessage() {
    send(0, "b", "c");
    GroupConsumer consumer = group().build();
    consumer.ack(consumer.poll(1, TIMEOUT));
    Thread.currentThread().interrupt();
    assertInterrupted(() -> consumer.poll(1, TIMEOUT));
    assertThat(consumer.poll(1, TIMEOUT).get(0).text()).isEqualTo("c");
  }

  @Test
  void workerLoopStopsAndReleasesTheInterruptedJob() {
    send(0, "a", "b", "c");
    QueueConsumer worker = client.newQueueConsumer(topic).topics(topic).prefetch(10).build();
    assertInterrupted(() -> worker.forEach(job -> work(job.text(), job::ack)));
    assertThat(seen).containsExactly("a", "b");
    List<QueueMessage> rest =
        List.of(worker.poll(1, TIMEOUT).get(0), worker.poll(1, TIMEOUT).get(0));
    assertThat(rest).extracting(QueueMessage::text).containsExactlyInAnyOrder("b", "c");
    assertThat(rest).allSatisfy(job -> assertThat(job.attempt()).isOne());
  }
}
