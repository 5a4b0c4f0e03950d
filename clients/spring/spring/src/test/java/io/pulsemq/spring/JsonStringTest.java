package io.pulsemq.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.Partition;
import io.pulsemq.RecordHeader;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.spring.convert.JsonMqMessageConverter;
import java.util.List;
import org.junit.jupiter.api.Test;
import tools.jackson.databind.json.JsonMapper;

/** Strings from the SDKs that send them as JSON. */
class JsonStringTest {
  @Test
  void markedStringLosesItsQuotes() {
    byte[] value = "\"o-7\"".getBytes(UTF_8);
    var headers = List.of(RecordHeader.of("json-type", "string"));
    var record = new ConsumerRecord(new Partition("events", 0), 0, 0, 0, null, value, headers);
    var converter = new JsonMqMessageConverter(JsonMapper.shared());
    assertThat(converter.fromRecord(record, String.class)).isEqualTo("o-7");
  }
}
