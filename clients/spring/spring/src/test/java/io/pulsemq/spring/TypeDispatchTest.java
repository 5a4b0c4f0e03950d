package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonTypeName;
import io.pulsemq.RecordHeader;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.messaging.Message;
import org.springframework.messaging.MessageHeaders;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.Payload;
import org.springframework.messaging.support.MessageBuilder;
import reactor.core.publisher.Mono;

class TypeDispatchTest extends BrokerFixture {
  @JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "type")
  @JsonSubTypes({
    @JsonSubTypes.Type(value = Paid.class, name = "paid"),
    @JsonSubTypes.Type(Refunded.class),
    @JsonSubTypes.Type(Voided.class)
  })
  interface Event {}

  record Paid(int cents) implements Event {}

  @JsonTypeName("refunded")
  record Refunded(int cents) implements Event {}

  record Voided(int cents) implements Event {}

  @JsonTypeInfo(use = JsonTypeInfo.Id.NAME, include = JsonTypeInfo.As.WRAPPER_OBJECT)
  record Shipped(String id) {}

  @JsonTypeInfo(use = JsonTypeInfo.Id.CLASS, include = JsonTypeInfo.As.WRAPPER_ARRAY)
  record Lost(String id) {}

  @MqListener(topic = "${t}", id = "bean.on")
  class Handlers {
    @MqHandler
    void on(Paid paid) {
      seen.add("paid " + paid.cents());
    }

    @MqHandler
    void on(Event event) {
      seen.add(event);
    }

    @MqHandler
    void on(Message<Shipped> message) {
      seen.add(message.getPayload());
    }

    @MqHandler
    Mono<Void> on(Lost lost) {
      return Mono.fromRunnable(() -> seen.add(lost));
    }

    @MqHandler
    void on(Order order) {
      seen.add(order);
    }
  }

  class WithDefault extends Handlers {
    @MqHandler(isDefault = true)
    void other(
        @Header(MqHeaders.RECEIVED_TOPIC) String from, @Payload(required = false) String text) {
      assertThat(from).isEqualTo(topic);
      seen.add("other " + text);
    }
  }

  @Test
  void jacksonTypeNamesSelectTheMostSpecificHandler() {
    send(new Paid(1), new Refunded(2), new Voided(3), new Shipped("s"), new Lost("l"));
    listen(new Handlers());
    assertThat(take(5))
        .containsExactly("paid 1", new Refunded(2), new Voided(3), new Shipped("s"), new Lost("l"));
    eventually(() -> committed() == 5);
  }

  @Test
  void aHeaderSelectsAHandler() {
    var order = new Order("a", 1);
    template.send(template.toRecord(topic, order).withHeader("__TypeId__", Order.class.getName()));
    template.setTypeHeader(true);
    template.afterCommit().send(topic, order);
    listen(new Handlers());
    assertThat(take(2)).containsExactly(order, order);
  }

  @Test
  void theTemplateReplacesACopiedTypeButNotAnExplicitOne() {
    template.setTypeHeader(true);
    var message = MessageBuilder.withPayload(new Paid(1));
    message.setHeader(MqHeaders.TYPE, new byte[] {'x'});
    assertThat(template.toRecord(topic, message.build()).headers())
        .containsExactly(RecordHeader.of(MqHeaders.TYPE, "paid"));
    message.setHeader(MqHeaders.TYPE, "mine");
    assertThat(template.toRecord(topic, message.build()).headers())
        .containsExactly(RecordHeader.of(MqHeaders.TYPE, "mine"));
    assertThat(template.toRecord(topic, "text").headers()).isEmpty();
  }

  @Test
  void theDefaultHandlerGetsUnknownTypesButNotMalformedKnownOnes() {
    String malformed = "{\"type\":\"paid\",\"cents\":[]}";
    template.send(template.toRecord(topic, "{}").withHeader("__TypeId__", "java.util.HashMap"));
    send(malformed, "{\"type\":\"Order\"}", "<xml>", null);
    listen(new WithDefault());
    assertThat(take(4))
        .containsExactly("other {}", "other {\"type\":\"Order\"}", "other <xml>", "other null");
    assertThat(deadLetter().text()).isEqualTo(malformed);
  }

  @Test
  void aQueueUsesItsOwnHeaderAndDeadLettersOtherTypes() {
    @MqListener(topic = "${t}", id = "bean.on", queue = true, typeHeader = "ce_type")
    class Notes {
      @MqHandler(type = "note.added")
      void on(String text) {
        seen.add(text);
      }
    }

    template.send(template.toRecord(topic, "a").withHeader("ce_type", "note.added"));
    send("secret");
    listen(new Notes());
    assertThat(take(1)).containsExactly("a");
    assertThat(deadLetter().header("mq-reason").orElseThrow())
        .contains("no @MqHandler matches", "[note.added]")
        .doesNotContain("secret");
  }

  @Test
  void aQueueCanMixManualAndAutomaticAcks() {
    @MqListener(topic = "${t}", id = "bean.on", queue = true)
    class Mixed extends Handlers {
      @MqHandler
      void on(Refunded refunded, Acknowledgment acknowledgment) {
        acknowledgment.acknowledge();
      }
    }

    send(new Refunded(1), new Paid(2));
    listen(new Mixed());
    eventually(() -> committed() == 2);
  }

  @Test
  void aGroupCanMixManualAndAutomaticAcks() {
    @MqListener(topic = "${t}", id = "bean.on", ackMode = "manual-immediate")
    class Mixed extends Handlers {
      @MqHandler
      void on(Refunded refunded, Acknowledgment acknowledgment) {
        seen.add(acknowledgment);
      }
    }

    send(new Refunded(1), new Paid(2), new Paid(3));
    listen(new Mixed());
    var first = (Acknowledgment) take(3).getFirst();
    assertThat(committed()).isLessThan(1);
    first.acknowledge();
    eventually(() -> committed() == 3);
  }

  @ParameterizedTest
  @ValueSource(strings = {MqHeaders.TYPE, "__TypeId__"})
  void aCopiedTypeHeaderIsDroppedIfThePayloadTypeChanges(String name) {
    template.send(template.toRecord(topic, new Paid(1)).withHeader(name, "payment.v1"));
    listen(
        new Object() {
          @MqListener(topic = "${t}")
          void on(Message<Event> message) {
            seen.add(message.getHeaders());
          }
        });
    var received = (MessageHeaders) take(1).get(0);
    var refund = MessageBuilder.withPayload(new Refunded(1)).copyHeaders(received);
    assertThat(template.toRecord(topic, refund.build()).headers()).isEmpty();

    var own = RecordHeader.of(name, "mine");
    assertThat(template.toRecord(topic, refund.setHeader(name, own.value()).build()).headers())
        .containsExactly(own);
    var payment = MessageBuilder.withPayload(new Paid(2)).copyHeaders(received);
    assertThat(template.toRecord(topic, payment.build()).headers())
        .containsExactly(RecordHeader.of(name, "payment.v1"));
  }
}
