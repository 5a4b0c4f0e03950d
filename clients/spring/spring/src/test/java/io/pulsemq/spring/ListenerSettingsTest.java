package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.spring.listener.MqErrorHandler;
import io.pulsemq.spring.listener.MqListenerContainer;
import io.pulsemq.spring.listener.MqRecordFilter;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class ListenerSettingsTest extends BrokerFixture {
  @Test
  void aBatchHasItsOwnSizeAndFilter() {
    context.registerBean(
        "odd", MqRecordFilter.class, () -> record -> Integer.parseInt(record.text()) % 2 == 1);
    send(1, 2, 3, 5, 6, 8);
    listen(
        new Object() {
          @MqListener(topic = "${t}", batch = true, maxPollRecords = "2", filter = "odd")
          void on(List<Integer> numbers) {
            seen.add(numbers);
          }
        });
    eventually(() -> committed() == 6);
    assertThat(seen).containsExactly(List.of(1), List.of(3, 5));
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aFailingFilterGoesToTheErrorHandler(boolean queue) {
    properties.setRecordFilter(record -> Integer.parseInt(record.text()) > 1);
    properties.setErrorHandler((delivery, failure) -> new MqErrorHandler.Reject());
    send("x", 2, 1);
    listen(queue, seen::add);
    assertThat(deadLetter().text()).isEqualTo("x");
    eventually(() -> committed() == 3);
    assertThat(seen).containsExactly("2");
  }

  @Test
  void aSkippedMessageDoesNotCommitAnUnacknowledgedOne() {
    properties.setRecordFilter(record -> !record.text().equals("skip"));
    send("skip", "a", "skip", "b");
    listen(
        new Object() {
          @MqListener(topic = "${t}", ackMode = "manual-immediate")
          void on(String text, Acknowledgment acknowledgment) {
            seen.add(acknowledgment);
          }
        });
    List<Object> received = take(2);
    assertThat(committed()).isLessThan(2);
    ((Acknowledgment) received.get(0)).acknowledge();
    assertThat(committed()).isEqualTo(3);
  }

  @Test
  void prefetchOverridesTheFactory() {
    properties.customizeQueue(queue -> queue.prefetch(1));
    send(1, 2, 3);
    listen(
        new Object() {
          @MqListener(topic = "${t}", queue = true, prefetch = "3", ackTimeout = "10m")
          void on(Acknowledgment acknowledgment) {
            seen.add(acknowledgment);
          }
        });
    take(3).forEach(each -> ((Acknowledgment) each).acknowledge());
    eventually(() -> committed() == 3);
  }

  @Test
  void aListenerCanStartAtTheEnd() {
    send("old");
    listen(
        new Object() {
          @MqListener(topic = "${t}", start = "latest", maxPollInterval = "PT10M")
          void on(String text) {
            seen.add(text);
          }
        });
    eventually(
        () -> {
          send("new");
          return !seen.isEmpty();
        });
    assertThat(take(1)).containsExactly("new");
  }

  @Test
  void bothKindsCanShareAGroupIfOnlyOneStarts() {
    MqListenerContainer container =
        listen(
            new Object() {
              @MqListener(topic = "${t}")
              void on() {}

              @MqListener(topic = "${t}", queue = true, autoStartup = "false")
              void off() {}
            });
    assertThat(container.isRunning()).isTrue();
  }
}
