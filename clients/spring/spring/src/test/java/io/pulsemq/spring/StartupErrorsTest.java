package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.queue.QueueMessage;
import jakarta.validation.Valid;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.messaging.Message;
import org.springframework.messaging.handler.annotation.Headers;
import org.springframework.transaction.annotation.Transactional;
import reactor.core.publisher.Mono;

class StartupErrorsTest extends BrokerFixture {
  @MqListener(topic = "t")
  static class Handlers {
    @MqHandler
    void on(Order order) {}
  }

  @Transactional
  static class Final {
    @MqListener(topic = "t")
    final void on() {}
  }

  static Stream<Arguments> mistakes() {
    return Stream.of(
        Arguments.of("no effect on a final method", new ProxyFactory(new Final()).getProxy()),
        Arguments.of(
            "add a transaction manager",
            new Object() {
              @Transactional
              @MqListener(topic = "t")
              void on() {}
            }),
        Arguments.of(
            "@Valid has no effect",
            new Object() {
              @MqListener(topic = "t")
              void on(@Valid Order order) {}
            }),
        Arguments.of(
            "would never be sent: add @SendTo",
            new Object() {
              @MqListener(topic = "t")
              Mono<ProducerRecord> on() {
                return Mono.empty();
              }
            }),
        Arguments.of(
            "would never be sent: add @SendTo",
            new Object() {
              @MqListener(topic = "t")
              CompletableFuture<List<Message<String>>> on() {
                return new CompletableFuture<>();
              }
            }),
        Arguments.of(
            "needs batch = true",
            new Object() {
              @MqListener(topic = "t")
              void on(List<ConsumerRecord> records) {}
            }),
        Arguments.of(
            "QueueMessage is not supported",
            new Object() {
              @MqListener(topic = "t")
              void on(String text, QueueMessage job) {}
            }),
        Arguments.of(
            "Mono<java.lang.String> is not supported",
            new Object() {
              @MqListener(topic = "t")
              void on(Mono<String> text) {}
            }),
        Arguments.of(
            "must be a Map",
            new Object() {
              @MqListener(topic = "t")
              void on(@Headers String headers) {}
            }),
        Arguments.of(
            "prefetch needs queue = true",
            new Object() {
              @MqListener(topic = "t", prefetch = "1")
              void on() {}
            }),
        Arguments.of(
            "prefetch is 0",
            new Object() {
              @MqListener(topic = "t", queue = true, prefetch = "0", autoStartup = "false")
              void on() {}
            }),
        Arguments.of(
            "shutdownTimeout is 'soon'",
            new Object() {
              @MqListener(topic = "t", shutdownTimeout = "soon")
              void on() {}
            }),
        Arguments.of(
            "both a consumer group and a queue group",
            new Object() {
              @MqListener(topic = "t")
              void on() {}

              @MqListener(topic = "t", queue = true)
              void work() {}
            }),
        Arguments.of(
            "must have both @MqListener",
            new Object() {
              @MqHandler
              void on(Order order) {}
            }),
        Arguments.of(
            "too(Order) and on(Order) both handle",
            new Handlers() {
              @MqHandler
              void too(Order order) {}
            }),
        Arguments.of(
            "text(String) has no type name",
            new Handlers() {
              @MqHandler
              void text(String text) {}
            }),
        Arguments.of(
            "only one handler can be the default",
            new Handlers() {
              @MqHandler(isDefault = true)
              void first() {}

              @MqHandler(isDefault = true)
              void second() {}
            }),
        Arguments.of(
            "pair(String, String): the method has two payload",
            new Handlers() {
              @MqHandler
              void pair(String a, String b) {}
            }));
  }

  @ParameterizedTest
  @MethodSource("mistakes")
  void theErrorNamesTheMistake(String cause, Object bean) {
    assertThatThrownBy(() -> listen(bean)).hasMessageContaining(cause);
  }
}
