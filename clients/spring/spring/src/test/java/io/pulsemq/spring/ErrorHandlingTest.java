package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.queue.QueueMessage;
import io.pulsemq.spring.listener.DefaultErrorHandler;
import io.pulsemq.spring.listener.Delivery;
import io.pulsemq.spring.listener.MqErrorHandler;
import io.pulsemq.spring.listener.MqListenerContainer;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.util.backoff.ExponentialBackOff;
import org.springframework.util.backoff.FixedBackOff;

@ExtendWith(OutputCaptureExtension.class)
class ErrorHandlingTest extends BrokerFixture {
  private final DefaultErrorHandler threeAttempts = new DefaultErrorHandler(new FixedBackOff(1, 2));

  private void failOnPoison(String text) {
    seen.add(text);
    if (text.equals("poison")) {
      throw new IllegalStateException("it failed", new FileNotFoundException());
    }
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void retriesEndInADeadLetterThatCanBeReplayed(boolean queue) {
    properties.setErrorHandler(threeAttempts);
    send("poison", "good");
    MqListenerContainer container = listen(queue, this::failOnPoison);
    assertThat(take(4)).containsExactlyInAnyOrder("poison", "poison", "poison", "good");
    assertThat(deadLetter().header("mq-attempts")).contains("3");
    assertThat(deadLetter().header("mq-reason").orElseThrow())
        .contains("it failed\nStack trace:\nErrorHandlingTest.failOnPoison (")
        .contains("Caused by: java.io.FileNotFoundException");
    eventually(() -> container.getRejections() > 0);
    assertThat(List.of(container.getRetries(), container.getRejections())).containsExactly(2L, 1L);
    assertThat(client.admin().replayDeadLetters(topic + ".dead")).isOne();
    assertThat(take(1)).containsExactly("poison");
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void anExceptionWhoseMessageThrowsIsDeadLettered(boolean queue) {
    properties.setErrorHandler(threeAttempts);
    send("poison");
    listen(queue, this::failUnprintably);
    assertThat(deadLetter().header("mq-reason").orElseThrow()).contains("no readable message");
  }

  private void failUnprintably(String text) {
    throw new IllegalStateException() {
      @Override
      public String getMessage() {
        throw new NullPointerException();
      }
    };
  }

  @Test
  void theBrokerCountsAttemptsAcrossMembers() {
    send("poison");
    try (QueueConsumer earlier = client.queueConsumer(topic, topic)) {
      for (int i = 0; i < 3; i++) {
        earlier.resume();
        QueueMessage message = earlier.poll(1, PATIENCE).get(0);
        earlier.pause();
        message.nack().join();
      }
    }
    listen(true, this::failOnPoison);
    assertThat(deadLetter().header("mq-attempts")).contains("5");
    assertThat(seen).hasSize(2);
  }

  @ParameterizedTest
  @CsvSource({"false,1", "true,3"})
  void exceptionsAreClassified(boolean exempted, String attempts) {
    threeAttempts.addNotRetryableExceptions(IOException.class);
    if (exempted) {
      threeAttempts.addRetryableExceptions(FileNotFoundException.class);
    }
    properties.setErrorHandler(threeAttempts);
    send("poison");
    listen(true, this::failOnPoison);
    assertThat(deadLetter().header("mq-attempts")).contains(attempts);
  }

  @Test
  void theBackOffFollowsTheAttempt() {
    record Failed(ConsumerRecord record, int attempt, boolean isQueue, boolean isLastAttempt)
        implements Delivery {}
    var third = new Failed(null, 3, true, false);
    assertThat(
            new DefaultErrorHandler(new ExponentialBackOff(100, 3))
                .handle(third, new IOException()))
        .isEqualTo(new MqErrorHandler.Retry(Duration.ofMillis(900)));
  }

  @Test
  void anUndecodableRecordIsReportedAndFailsAlone(CapturedOutput log) {
    send(new Order("a", 1), "{\"count\":\"private\"}", new Order("b", 2));
    listen(
        new Object() {
          @MqListener(topic = "${t}", batch = true)
          void on(List<Order> orders) {
            seen.addAll(orders);
          }
        });
    assertThat(take(2)).containsExactly(new Order("a", 1), new Order("b", 2));
    assertThat(deadLetter().header("mq-attempts")).contains("1");
    assertThat(log)
        .contains("cannot read the value of " + topic + "/0@1", "Order[\"count\"]")
        .doesNotContain("private");
  }

  @Test
  void anUndecodableJobIsDeadLetteredImmediately() {
    send("<xml>");
    listen(
        new Object() {
          @MqListener(topic = "${t}", queue = true)
          void on(Order order) {}
        });
    assertThat(deadLetter().header("mq-attempts")).contains("1");
    assertThat(deadLetter().header("mq-reason").orElseThrow()).contains("not valid JSON");
  }

  @ParameterizedTest
  @ValueSource(strings = {"none", "too small"})
  void aMessageThatCannotBeDeadLetteredOutlastsItsRetries(String deadLetterTopic) {
    if (deadLetterTopic.equals("none")) {
      client.admin().alterTopic(topic, Map.of(), "dead.letter.topic");
    } else {
      client.admin().alterTopic(topic + ".dead", Map.of("max.message.bytes", "4096"));
    }
    properties.setErrorHandler(new DefaultErrorHandler(new FixedBackOff(0, 0)));
    send("a" + " ".repeat(5000), "b");
    MqListenerContainer container =
        listen(
            false,
            text -> {
              seen.add(text.strip());
              if (seen.size() == 1) {
                throw new IOException("the database is down");
              }
            });
    eventually(() -> committed() == 2);
    assertThat(seen).containsExactly("a", "a", "b");
    assertThat(container.getRejections()).isZero();
  }

  @Test
  void aListenerNamesItsHandlerWhichMayRecover() {
    threeAttempts.setRecoverer((record, failure) -> seen.add("recovered " + record.text()));
    context.registerBean("recovering", MqErrorHandler.class, () -> threeAttempts);
    send("poison");
    listen(
        new Object() {
          @MqListener(topic = "${t}", errorHandler = "recovering")
          void on(Order order) {}
        });
    assertThat(take(1)).containsExactly("recovered poison");
    eventually(() -> committed() == 1);
  }

  @Test
  void aRecordThatOverflowsTheStackExhaustsItsRetries() {
    properties.setErrorHandler(threeAttempts);
    send("poison", "good");
    listen(
        false,
        text -> {
          if (text.equals("poison")) {
            throw new StackOverflowError();
          }
          seen.add(text);
        });
    assertThat(take(1)).containsExactly("good");
    assertThat(deadLetter().header("mq-reason").orElseThrow()).contains("StackOverflowError");
  }
}
