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
  private static final Map<String, Map<String, String>> WRITTEN =
      JsonMapper.shared()
          .readValue(Path.of("../../conformance/events.json"), new TypeReference<>() {});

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
  }

  @Test
  void stringsAreUnchangedUnlessParsed() {
    Map<String, String> bySdk = WRITTEN.get("string");
    assertThat(PAYLOADS.encode(TEXT)).asString(UTF_8).isEqualTo(bySdk.get("java"));
    bySdk.values().forEach(value -> assertThat(decode(value, String.class)).isEqualTo(value));
    for (String sdk : List.of("go", "python", "node", "rust")) {
      String text = decode(bySdk.get(sdk), String.class);
      assertThat(JsonMapper.shared().readValue(text, String.class)).as(sdk).isEqualTo(TEXT);
    }
  }

  private static <T> void check(String name, Class<T> type, T event) {
    Map<String, String> bySdk = WRITTEN.get(name);
    assertThat(PAYLOADS.encode(event)).asString(UTF_8).isEqualTo(bySdk.get("java"));
    bySdk.forEach((sdk, value) -> assertThat(decode(value, type)).as(sdk).isEqualTo(event));
  }

  private static <T> T decode(String value, Class<T> type) {
    byte[] bytes = value.getBytes(UTF_8);
    return PAYLOADS.decode(
        new ConsumerRecord(new Partition("events", 0), 0, 0, 0, null, bytes, List.of()), type);
  }
}
