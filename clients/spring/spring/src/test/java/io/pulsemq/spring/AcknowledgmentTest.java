package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.spring.listener.MqListenerContainer;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.messaging.handler.annotation.Header;

class AcknowledgmentTest extends BrokerFixture {
  @BeforeEach
  void noCommitsInTheBackground() {
    properties.customizeStream(stream -> stream.commitInterval(Duration.ofHours(1)));
  }

  @ParameterizedTest
  @CsvSource({"RECORD,0 1 2", "BATCH,0 0 2", "TIME,0 0 0"})
  void modesCommitWhenTheySay(AckMode mode, String committedAtEachCall) {
    properties.setAckMode(mode);
    properties.setMaxPollRecords(2);
    send("a", "b", "c");
    MqListenerContainer container = listen(false, text -> seen.add("" + committed()));
    assertThat(take(3)).isEqualTo(List.of(committedAtEachCall.split(" ")));
    container.stop();
    assertThat(committed()).isEqualTo(3);
  }

  @ParameterizedTest
  @CsvSource({"BATCH,0", "MANUAL,0", "MANUAL_IMMEDIATE,2"})
  void onlyWhatIsAcknowledgedIsCommitted(AckMode mode, long atOnce) {
    properties.setAckMode(mode);
    send("a", "b", "c");
    MqListenerContainer container =
        listen(
            new Object() {
              @MqListener(topic = "${t}")
              void on(Acknowledgment ack) {
                seen.add(ack);
              }
            });
    List<Object> received = take(3);
    var second = (Acknowledgment) received.get(1);
    assertThatThrownBy(() -> second.nack(Duration.ZERO))
        .hasMessageContaining("within the listener");
    second.acknowledge();
    assertThat(committed()).isZero();
    ((Acknowledgment) received.get(0)).acknowledge();
    assertThat(committed()).isEqualTo(atOnce);
    container.stop();
    assertThat(committed()).isEqualTo(2);
  }

  @Test
  void aRetryDoesNotSkipAnEarlierUnacknowledgedMessage() {
    properties.setAckMode(AckMode.MANUAL_IMMEDIATE);
    send("ignored", "again", "last");
    MqListenerContainer container =
        listen(
            new Object() {
              @MqListener(topic = "${t}")
              void on(
                  String text,
                  @Header(MqHeaders.DELIVERY_ATTEMPT) int attempt,
                  Acknowledgment ack) {
                if (!text.equals("ignored")) {
                  decide(text, attempt, ack);
                }
              }
            });
    assertThat(take(3)).containsExactly("again 1", "again 2", "last 1");
    container.stop();
    assertThat(committed()).isZero();
  }

  @Test
  void aFailureAfterAnAcknowledgmentThrows() {
    properties.setAckMode(AckMode.MANUAL_IMMEDIATE);
    send("a", "b");
    listen(
        new Object() {
          @MqListener(topic = "${t}", queue = true)
          void on(Acknowledgment ack) {
            seen.add(ack);
          }
        });
    var acked = (Acknowledgment) take(1).get(0);
    acked.acknowledge();
    assertThatThrownBy(() -> acked.nack(Duration.ZERO)).hasMessageContaining("already");
    assertThatThrownBy(() -> acked.reject("broken")).hasMessageContaining("already");
    assertThatThrownBy(() -> acked.snooze(Duration.ofHours(1))).hasMessageContaining("already");

    var nacked = (Acknowledgment) take(1).get(0);
    nacked.nack(Duration.ofHours(1));
    nacked.acknowledge(); // Listeners do this in a finally block.
  }

  @ParameterizedTest
  @CsvSource({"RECORD", "BATCH", "MANUAL_IMMEDIATE"})
  void repeatedOutcomesAndLateAcksAreHarmless(AckMode mode) {
    properties.setAckMode(mode);
    send("a");
    var calls = new AtomicInteger();
    listen(
        new Object() {
          @MqListener(topic = "${t}", queue = true)
          void on(Acknowledgment ack) {
            int call = calls.incrementAndGet();
            if (call == 1) {
              ack.nack(Duration.ZERO);
              ack.nack(Duration.ZERO);
            }
            ack.acknowledge();
            ack.acknowledge();
            seen.add(call);
          }
        });
    assertThat(take(2)).isEqualTo(List.of(1, 2));
  }

  @Test
  void nackPausesOnlyItsPartition() {
    send("again", "tomorrow", "behind");
    client.admin().growTopic(topic, 2);
    listen(
        new Object() {
          @MqListener(topic = "${t}")
          void on(
              String text, @Header(MqHeaders.DELIVERY_ATTEMPT) int attempt, Acknowledgment ack) {
            decide(text, attempt, ack);
          }
        });
    assertThat(take(3)).containsExactly("again 1", "again 2", "tomorrow 1");
    template.send(ProducerRecord.of(topic, "beside").withPartition(1));
    assertThat(take(1)).containsExactly("beside 1");
  }

  @Test
  void nackInAQueueBlocksNothing() {
    send("again", "tomorrow", "behind");
    listen(
        new Object() {
          @MqListener(topic = "${t}", queue = true)
          void on(
              String text, @Header(MqHeaders.DELIVERY_ATTEMPT) int attempt, Acknowledgment ack) {
            decide(text, attempt, ack);
          }
        });
    assertThat(take(4)).containsOnly("again 1", "again 2", "tomorrow 1", "behind 1");
    eventually(() -> client.admin().describeQueue(topic).get(0).delayed() == 1);
  }

  private void decide(String text, int attempt, Acknowledgment ack) {
    seen.add(text + " " + attempt);
    if (text.equals("tomorrow")) {
      ack.nack(Duration.ofDays(1));
    } else if (text.equals("again") && attempt == 1) {
      ack.nack(Duration.ofMillis(10));
    } else {
      ack.acknowledge();
    }
  }
}
