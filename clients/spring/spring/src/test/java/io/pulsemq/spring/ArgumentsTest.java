package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.RecordHeader;
import io.pulsemq.consumer.ConsumerRecord;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.aop.MethodBeforeAdvice;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.messaging.Message;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.Headers;
import org.springframework.messaging.handler.annotation.Payload;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.scheduling.annotation.Async;
import reactor.core.publisher.Flux;

class ArgumentsTest extends BrokerFixture {
  @Test
  void payloadAndHeaders() {
    listen(
        new Object() {
          @MqListener(topic = "#{'${t}'}")
          void on(
              @Payload Order order,
              @Header(MqHeaders.KEY) String key,
              @Header int priority,
              @Header(name = "absent", defaultValue = "7") long absent,
              @Headers Map<String, Object> all,
              Message<Order> message,
              ConsumerRecord record) {
            Collections.addAll(
                seen,
                order,
                key,
                priority,
                absent,
                all.get(MqHeaders.OFFSET),
                message.getPayload(),
                record.headers());
          }
        });
    var order = new Order("a", 2);
    template.setDefaultTopic(topic);
    template.send(
        MessageBuilder.withPayload(order)
            .setHeader(MqHeaders.KEY, "k")
            .setHeader("priority", 3)
            .build());
    assertThat(take(7))
        .containsExactly(order, "k", 3, 7L, 0L, order, List.of(RecordHeader.of("priority", "3")));
  }

  @Test
  void genericAndNullPayloads() {
    listen(
        new Object() {
          @MqListener(topicPattern = "${t}")
          void on(@Payload(required = false) List<Order> orders) {
            seen.add(Optional.ofNullable(orders));
          }
        });
    send(List.of(new Order("a", 1)), null);
    assertThat(take(2)).containsExactly(Optional.of(List.of(new Order("a", 1))), Optional.empty());
  }

  @Test
  void batches() {
    properties.setMaxPollRecords(2);
    send(1, 2, 3);
    listen(
        new Object() {
          @MqListener(topic = "${t}", batch = true)
          void on(List<Integer> numbers, @Header(MqHeaders.OFFSET) List<Long> offsets) {
            seen.add(numbers + " at " + offsets);
          }
        });
    assertThat(take(2)).containsExactly("[1, 2] at [0, 1]", "[3] at [2]");
  }

  @Test
  void queueBatches() {
    send(1, 2, 3, 4, 5);
    properties.customizeQueue(queue -> queue.prefetch(5));
    listen(
        new Object() {
          @MqListener(topic = "${t}", batch = true, queue = true)
          void on(List<Integer> numbers) {
            seen.addAll(numbers);
          }
        });
    assertThat(take(5)).containsOnly(1, 2, 3, 4, 5);
    eventually(() -> committed() == 5);
  }

  static class Advised {
    @MqListener(topic = "${t}")
    void on(Order order) {}
  }

  @Test
  void callsGoThroughProxies() {
    var proxy = new ProxyFactory(new Advised());
    proxy.addAdvice(
        (MethodBeforeAdvice) (method, arguments, target) -> Collections.addAll(seen, arguments));
    listen(proxy.getProxy());
    send(new Order("a", 1));
    assertThat(take(1)).containsExactly(new Order("a", 1));
  }

  static class Asynchronous {
    @Async
    @MqListener(topic = "t")
    void on(Order order) {}
  }

  static class Final {
    private final Collection<Object> seen;

    Final(Collection<Object> seen) {
      this.seen = seen;
    }

    @MqListener(topic = "${t}")
    final void on(Order order) {
      seen.add(order);
    }
  }

  @Test
  void aFinalMethodRunsOnTheProxysTarget() {
    listen(new ProxyFactory(new Final(seen)).getProxy());
    send(new Order("a", 1));
    assertThat(take(1)).containsExactly(new Order("a", 1));
  }

  static Stream<Arguments> mistakes() {
    return Stream.of(
        Arguments.of("with @Async", new ProxyFactory(new Asynchronous()).getProxy()),
        Arguments.of(
            "Flux is not supported",
            new Object() {
              @MqListener(topic = "t")
              @SendTo("out")
              Flux<String> on() {
                return Flux.empty();
              }
            }),
        Arguments.of(
            "no topic is set",
            new Object() {
              @MqListener
              void on() {}
            }),
        Arguments.of(
            "two payload parameters",
            new Object() {
              @MqListener(topic = "t")
              void on(String a, String b) {}
            }),
        Arguments.of(
            "must be lists",
            new Object() {
              @MqListener(topic = "t", batch = true)
              void on(String a) {}
            }),
        Arguments.of(
            "has no Acknowledgment",
            new Object() {
              @MqListener(topic = "t", ackMode = "manual")
              void on() {}
            }),
        Arguments.of(
            "concurrency is 'many'",
            new Object() {
              @MqListener(topic = "t", concurrency = "many")
              void on() {}
            }));
  }

  @ParameterizedTest
  @MethodSource("mistakes")
  void aWrongListenerFailsTheStart(String cause, Object bean) {
    assertThatThrownBy(() -> listen(bean)).hasMessageContainingAll("bean.on", cause);
  }

  @Test
  void anOptionalPayloadIsReadLikeItsContent() {
    send("plain text", null);
    listen(
        new Object() {
          @MqListener(topic = "${t}")
          void on(Optional<String> text) {
            seen.add(text.orElse("none"));
          }
        });
    assertThat(take(2)).containsExactly("plain text", "none");
  }

  @Test
  void aTypeThatJacksonCannotInstantiateIsNotBlamedOnTheRecord() {
    send(new Order("a", 1));
    listen(
        new Object() {
          @MqListener(topic = "${t}")
          void on(Runnable payload) {}
        });
    assertThat(deadLetter().header("mq-reason").orElseThrow()).contains("constructor");
  }
}
