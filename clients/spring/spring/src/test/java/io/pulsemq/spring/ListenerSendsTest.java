package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.producer.Producer;
import io.pulsemq.spring.listener.MqErrorHandler;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that a listener's message is acknowledged only when the listener's sends are stored. */
class ListenerSendsTest extends BrokerFixture {
  @ParameterizedTest
  @CsvSource({"true,BATCH", "false,BATCH", "true,RECORD", "false,RECORD", "false,TIME"})
  void aFailedSendGoesToTheErrorHandler(boolean queue, AckMode mode) {
    properties.setAckMode(mode);
    properties.setErrorHandler((delivery, failure) -> new MqErrorHandler.Reject());
    send("a");
    listen(queue, text -> template.send("missing", text));
    assertThat(deadLetter().header("mq-reason").orElseThrow()).contains("UNKNOWN_TOPIC");
    template.flush();
  }

  @Test
  void aGroupRetriesFromTheMessageWhoseSendFailed() {
    properties.setErrorHandler((delivery, failure) -> new MqErrorHandler.Retry(Duration.ZERO));
    String out = topic + ".out";
    client.admin().createTopic(out, 1);
    var failed = new AtomicBoolean();
    send("a", "b", "c");
    listen(
        false,
        text -> template.send(text.equals("b") && !failed.getAndSet(true) ? "missing" : out, text));
    eventually(() -> committed() == 3);
    assertThat(BROKER.messages(out)).map(each -> each.text()).containsSubsequence("a", "b", "c");
  }

  @Test
  void aBatchWhoseSendFailsIsRetried() {
    properties.setErrorHandler((delivery, failure) -> new MqErrorHandler.Reject());
    send("a", "b");
    listen(
        new Object() {
          @MqListener(topic = "${t}", batch = true)
          void on(List<String> texts) {
            texts.stream().filter("b"::equals).forEach(text -> template.send("missing", text));
          }
        });
    assertThat(deadLetter().text()).isEqualTo("b");
    eventually(() -> committed() == 2);
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void theNextCallDoesNotWaitForASend(boolean queue) {
    String out = topic + ".out";
    client.admin().createTopic(out, 1);
    var released = new CompletableFuture<Integer>();
    Producer held = client.newProducer().partitioner((key, count) -> released.join()).build();
    var slow = new MqTemplate(held, converter);
    // A transaction stores both messages in one batch, so that one poll returns them.
    client.transact(tx -> List.of("a", "b").forEach(text -> tx.send(topic, text)));
    listen(
        queue,
        text -> {
          slow.send(out, "key", text);
          seen.add(text);
        });
    assertThat(take(2)).containsExactly("a", "b");
    assertThat(committed()).isLessThan(1);
    released.complete(0);
    eventually(() -> committed() >= 2);
  }

  @Test
  void aTransactionWaitsForTheSendsOfEarlierCalls() {
    String out = topic + ".out";
    client.admin().createTopic(out, 1);
    var released = new CompletableFuture<Integer>();
    Producer held = client.newProducer().partitioner((key, count) -> released.join()).build();
    var slow = new MqTemplate(held, converter);
    client.transact(tx -> List.of("a", "b").forEach(text -> tx.send(topic, text)));
    listen(
        new Object() {
          @MqListener(topic = "${t}", ackMode = "batch")
          void on(String text, Acknowledgment ack) {
            seen.add(text);
            if (text.equals("a")) {
              slow.send(out, "key", text);
            } else {
              released.complete(0);
              client.transact(tx -> ack.acknowledgeIn(tx));
              seen.add("committed");
            }
          }
        });
    assertThat(take(3)).containsExactly("a", "b", "committed");
  }

  @Test
  void aFilteredMessageDoesNotAbortABatchsTransaction() {
    properties.setRecordFilter(record -> !record.text().equals("a"));
    client.transact(tx -> List.of("a", "b").forEach(text -> tx.send(topic, text)));
    listen(
        new Object() {
          @MqListener(topic = "${t}", batch = true)
          void on(List<String> texts, Acknowledgment ack) {
            seen.addAll(texts);
            client.transact(tx -> ack.acknowledgeIn(tx));
            seen.add("committed");
          }
        });
    assertThat(take(2)).containsExactly("b", "committed");
  }
}
