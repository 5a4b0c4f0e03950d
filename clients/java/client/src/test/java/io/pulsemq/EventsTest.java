package io.pulsemq;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonTypeName;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.Payloads;
import io.pulsemq.serialization.Serializer;
import java.math.BigDecimal;
import java.nio.file.Path;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import tools.jackson.core.type.TypeReference;
import tools.jackson.databind.json.JsonMapper;

/** The events that every SDK writes: clients/conformance/events.json. */
class EventsTest {
  private static final String TEXT = "Zoë \"7\"\n😀";
  private static final Payloads PAYLOADS = new Payloads(Serializer.json());
  private static final Map<String, Map<String, Written>> WRITTEN =
      JsonMapper.shared()
          .readValue(Path.of("../../conformance/events.json"), new TypeReference<>() {});

  record Written(String value, Map<String, String> headers) {
    <T> T decode(Class<T> type) {
      List<RecordHeader> list =
          headers.entrySet().stream().map(h -> RecordHeader.of(h.getKey(), h.getValue())).toList();
      byte[] bytes = value.getBytes(UTF_8);
      return PAYLOADS.decode(
          new ConsumerRecord(new Partition("events", 0), 0, 0, 0, null, bytes, list), type);
    }
  }

  @JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "type")
  sealed interface Event {}

  @JsonTypeName("paid")
  record Paid(String order) implements Event {}

  @JsonTypeName("refunded")
  record Refunded(String order, String reason) implements Event {}

  record Invoice(BigDecimal total) {}

  record Shipment(Instant at) {}

  record Account(long id) {}

  @Test
  void eventsAreWrittenAndReadFromEverySdk() {
    check("union", Event.class, new Refunded("o-7", TEXT));
    check("decimal", Invoice.class, new Invoice(new BigDecimal("12345678901234567.89")));
    check("time", Shipment.class, new Shipment(Instant.parse("2026-01-02T03:04:05.678Z")));
    check("integer", Account.class, new Account((1L << 53) + 1));
    check("string", String.class, TEXT);
  }

  @Test
  void plainTextKeepsItsQuotes() {
    assertThat(new Written("\"a\"", Map.of()).decode(String.class)).isEqualTo("\"a\"");
    for (String text : List.of("", "a", "\"", "\"a\",\"b\"", "\"a\\\"", "\"C:\\users\"")) {
      var forwarded = new Written(text, Map.of("json-type", "string"));
      assertThat(forwarded.decode(String.class)).isEqualTo(text);
    }
  }

  private static <T> void check(String name, Class<T> type, T event) {
    Map<String, Written> bySdk = WRITTEN.get(name);
    assertThat(PAYLOADS.encode(event)).asString(UTF_8).isEqualTo(bySdk.get("java").value());
    bySdk.forEach((sdk, written) -> assertThat(written.decode(type)).as(sdk).isEqualTo(event));
  }
}
