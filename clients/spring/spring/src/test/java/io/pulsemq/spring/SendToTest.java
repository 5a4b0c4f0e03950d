package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.spring.listener.DefaultErrorHandler;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.messaging.support.GenericMessage;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.util.backoff.FixedBackOff;

/** Results and payloads that are records or collections. See also the kafka-comparison module. */
class SendToTest extends BrokerFixture {
  private final String first = topic + ".1";
  private final String second = topic + ".2";

  @BeforeEach
  void createResultTopics() {
    client.admin().createTopic(first, 1);
    client.admin().createTopic(second, 1);
    properties.setReplyTemplate(template);
    properties.setErrorHandler(new DefaultErrorHandler(new FixedBackOff(0, 0)));
  }

  /** Runs a listener that returns the result for one message with the key "k". */
  private void forward(Object result) {
    template.send(topic, "k", "in").join();
    listen(
        new Object() {
          @MqListener(topic = "${t}")
          @SendTo({"${t}.1", "${t}.2"})
          Object on(String text) {
            return result;
          }
        });
    eventually(() -> committed() == 1);
  }

  private List<String> stored(String name) {
    return Stream.generate(client.consumer(name, Position.EARLIEST).iterator()::next)
        .limit(client.admin().offset(new Partition(name, 0), Position.LATEST))
        .map(r -> r.keyText() + "=" + r.text() + r.header("mq-id").map("#"::concat).orElse(""))
        .toList();
  }

  @Test
  void aRecordIsSentOnceAndUnchanged() {
    forward(template.toRecord(second, "a").withId("7"));
    assertThat(stored(first)).isEmpty();
    assertThat(stored(second)).containsExactly("null=a#7");
  }

  @Test
  void eachElementOfAMixedResultFollowsItsOwnRule() {
    forward(new Object[] {"a", null, new GenericMessage<>("b"), ProducerRecord.of(first, "c")});
    assertThat(stored(first)).containsExactly("k=a", "null=b", "null=c");
    assertThat(stored(second)).containsExactly("k=a", "null=b");
  }

  @Test
  void aCompactedTopicAcceptsAListOfPayloadsAsOneValue() {
    client.admin().deleteTopic(first);
    client.admin().createTopic(new NewTopic(first, 1).with("cleanup.policy", "compact"));
    forward(List.of(1, 2));
    assertThat(stored(first)).containsExactly("k=[1,2]");
  }

  @Test
  void aTemplatesOwnKeyOrIdStillSelectsThePartition() {
    properties.setReplyTemplate(
        new MqTemplate(client.newProducer().build(), converter) {
          @Override
          public ProducerRecord toRecord(String name, Object payload) {
            ProducerRecord record = super.toRecord(name, payload);
            return name.equals(first) ? record.withKey("own") : record.withId("7");
          }
        });
    forward("a");
    assertThat(stored(first)).containsExactly("own=a");
    assertThat(stored(second)).containsExactly("null=a#7");
  }

  @Test
  void anInvalidElementFailsTheListenerBeforeAnythingIsSent() {
    forward(List.of("a", MessageBuilder.withPayload("b").setHeader("mq_typo", 1).build()));
    assertThat(stored(first)).isEmpty();
    assertThat(deadLetter().header("mq-reason").orElseThrow()).contains("mq_typo");
  }

  @Test
  void aFailedSendFailsTheListener() {
    forward(List.of(ProducerRecord.of(first, "a").withPartition(9), ProducerRecord.of(first, "b")));
    assertThat(stored(topic + ".dead")).containsExactly("k=in");
  }

  @Test
  void aRequestGetsOneReplyOnItsOwnTopic() {
    var record = ProducerRecord.of(first, "a");
    var results = List.of(record, ProducerRecord.of(second, "a"), List.of(record));
    listen(
        new Object() {
          @MqListener(topic = "${t}", queue = true)
          @SendTo("${t}.1")
          Object on(int index) {
            return results.get(index);
          }
        });
    var requester = client.requester(first);
    assertThat(requester.request(topic, 0, String.class, PATIENCE).join()).isEqualTo("a");
    assertThatThrownBy(requester.request(topic, 1, String.class, PATIENCE)::join)
        .hasMessageContainingAll(first, second);
    assertThatThrownBy(requester.request(topic, 2, String.class, PATIENCE)::join)
        .hasMessageContaining("cannot contain");
  }

  @Test
  void anUnsupportedContainerOfMessagesFailsStartup() {
    var bean =
        new Object() {
          @MqListener(topic = "${t}")
          @SendTo("${t}.1")
          Stream<ProducerRecord> on(String text) {
            return Stream.empty();
          }
        };
    assertThatThrownBy(() -> listen(bean)).hasMessageContainingAll("bean.on", "Stream<");
  }

  @Test
  void theTemplateNeverSerializesRecordsOrMessages() {
    var record = ProducerRecord.of(first, "a").withId("7");
    template.send(first, "k", record).join();
    assertThat(stored(first)).containsExactly("k=a#7");
    for (Object payload :
        List.of(
            record,
            List.of("a", new GenericMessage<>("b")),
            new ProducerRecord[] {record},
            Map.of("a", record),
            Optional.of(record))) {
      assertThatThrownBy(() -> template.send(second, payload))
          .isInstanceOf(IllegalArgumentException.class);
    }
  }
}
