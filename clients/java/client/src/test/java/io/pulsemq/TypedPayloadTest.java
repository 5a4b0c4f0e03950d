package io.pulsemq;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.mockito.Mockito.mock;
import static org.mockito.Mockito.verify;
import static org.mockito.Mockito.when;

import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.queue.QueueMessage;
import io.pulsemq.serialization.DeserializationException;
import io.pulsemq.serialization.Jackson2Serializer;
import io.pulsemq.serialization.JacksonSerializer;
import io.pulsemq.serialization.Serializer;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Serialization and mocking, which need no broker. */
class TypedPayloadTest {
  record Order(String id, int count) {}

  @JsonTypeInfo(use = JsonTypeInfo.Id.NAME)
  @JsonSubTypes({@JsonSubTypes.Type(Paid.class), @JsonSubTypes.Type(Shipped.class)})
  sealed interface Event {}

  record Paid(int cents) implements Event {}

  record Shipped(String to) implements Event {}

  record Payloads(List<Event> list, Map<Integer, Set<Event>> nested, List<Order> plain) {}

  static Stream<Serializer> serializers() {
    return Stream.of(new JacksonSerializer(), new Jackson2Serializer());
  }

  private static Object read(Serializer serializer, String json) {
    return serializer.deserialize(json.getBytes(UTF_8), Order.class);
  }

  @ParameterizedTest
  @MethodSource("serializers")
  void fieldsCanBeAddedAndRemoved(Serializer json) {
    assertThat(json.serialize(new Order("a", 1)))
        .asString(UTF_8)
        .isEqualTo("{\"id\":\"a\",\"count\":1}");
    assertThat(read(json, "{\"id\":\"a\",\"removed\":true}")).isEqualTo(new Order("a", 0));
  }

  @ParameterizedTest
  @MethodSource("serializers")
  void errorsDoNotQuoteTheValue(Serializer json) {
    for (String value : new String[] {"{\"count\":\"secret\"}", "secret", "{} secret", ""}) {
      assertThatThrownBy(() -> read(json, value))
          .isInstanceOf(DeserializationException.class)
          .hasMessageNotContaining("secret")
          .hasNoCause();
    }
  }

  @ParameterizedTest
  @MethodSource("serializers")
  void collectionsKeepTheTypeNamesOfTheirElements(Serializer json) throws Exception {
    var payloads =
        new Payloads(
            Arrays.asList(null, new Paid(1), new Shipped("ann")),
            Map.of(1, Set.of(), 2, Set.of(new Paid(2))),
            List.of(new Order("a", 1)));
    for (var field : Payloads.class.getRecordComponents()) {
      Object sent = field.getAccessor().invoke(payloads);
      assertThat(json.deserialize(json.serialize(sent), field.getGenericType())).isEqualTo(sent);
    }
  }

  @Test
  void textAndBuffersAreNotSerialized() {
    try (MqClient client = MqClient.builder("127.0.0.1:1").build()) {
      Producer producer = client.producer("orders");
      ByteBuffer slice = ByteBuffer.wrap("xabx".getBytes(UTF_8), 1, 2);
      for (Object payload : new Object[] {"ab", new StringBuilder("ab"), slice, slice}) {
        assertThat(producer.toRecord(payload).value()).asString(UTF_8).isEqualTo("ab");
      }
      assertThatThrownBy(() -> producer.send("key", ProducerRecord.of("orders", "ab")))
          .hasMessageContaining("cannot be a payload");
    }
  }

  @Test
  void jacksonIsOptional() throws Exception {
    URL[] clientOnly = {MqClient.class.getProtectionDomain().getCodeSource().getLocation()};
    try (var loader = new URLClassLoader(clientOnly, ClassLoader.getPlatformClassLoader())) {
      Class<?> type = loader.loadClass(Serializer.class.getName());
      Object json = type.getMethod("json").invoke(null);
      assertThatThrownBy(() -> type.getMethod("serialize", Object.class).invoke(json, 1))
          .cause()
          .hasMessageContaining("add the dependency");
    }
  }

  @Test
  void mockitoCanMockTheClient() {
    MqClient client = mock();
    Producer producer = mock();
    QueueMessage job = mock();
    when(client.producer("orders")).thenReturn(producer);
    when(job.value(Order.class)).thenReturn(new Order("a", 1));
    client.producer("orders").send(job.value(Order.class));
    verify(producer).send(new Order("a", 1));
  }
}
