package io.pulsemq.serialization;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.fasterxml.jackson.annotation.JsonBackReference;
import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonUnwrapped;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import tools.jackson.core.type.TypeReference;

class GenericPayloadTest {
  @JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "type")
  @JsonSubTypes({
    @JsonSubTypes.Type(value = Paid.class, name = "paid"),
    @JsonSubTypes.Type(value = Refunded.class, name = "refunded")
  })
  interface Event {}

  record Paid(int cents) implements Event {}

  record Refunded(int cents) implements Event {}

  record Envelope<T>(T body) {}

  record Page<M, T>(M cursor, Map<String, List<? extends T>> items) {}

  static class Base<B> {
    public B body;
  }

  static class Node<T> extends Base<T> {
    @JsonBackReference public Node<T> parent = this;
  }

  static class Flat<T> {
    @JsonUnwrapped public T body;
  }

  static List<Serializer> serializers() {
    return List.of(new JacksonSerializer(), new Jackson2Serializer());
  }

  private static <T> void roundTrip(Serializer json, T value, TypeReference<T> type) {
    assertThat(json.deserialize(json.serialize(value), type.getType())).isEqualTo(value);
  }

  @ParameterizedTest
  @MethodSource("serializers")
  void eventsInGenericClassesKeepTheirTypeNames(Serializer json) {
    List<Event> events = List.of(new Paid(1), new Refunded(2));
    var envelopes = events.stream().map(Envelope<Event>::new).toList();
    roundTrip(json, envelopes.get(1), new TypeReference<Envelope<Event>>() {});
    roundTrip(json, envelopes, new TypeReference<List<Envelope<Event>>>() {});
    roundTrip(
        json, new Envelope<>(envelopes), new TypeReference<Envelope<List<Envelope<Event>>>>() {});
    roundTrip(
        json, new Page<>("c", Map.of("a", events)), new TypeReference<Page<String, Event>>() {});
    var node = new Node<Event>();
    node.body = new Paid(1);
    assertThat(json.serialize(node)).asString(UTF_8).containsOnlyOnce("\"type\":\"paid\"");
  }

  @ParameterizedTest
  @MethodSource("serializers")
  void otherGenericPayloadsAreUnchanged(Serializer json) {
    assertThat(json.serialize(new Envelope<>(null))).asString(UTF_8).isEqualTo("{\"body\":null}");
    assertThat(json.serialize(new Envelope<>(List.of(new Paid(1), 2))))
        .asString(UTF_8)
        .isEqualTo("{\"body\":[{\"cents\":1},2]}");
    var flat = new Flat<Event>();
    flat.body = new Paid(1);
    assertThat(json.serialize(flat)).asString(UTF_8).isEqualTo("{\"cents\":1}");
  }
}
