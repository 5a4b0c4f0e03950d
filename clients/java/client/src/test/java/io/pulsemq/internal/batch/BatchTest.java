package io.pulsemq.internal.batch;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.Compression;
import io.pulsemq.Partition;
import io.pulsemq.RecordHeader;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.Partitioner;
import io.pulsemq.wire.Malformed;
import java.io.File;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.stream.Stream;
import org.junit.jupiter.api.Named;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** Batches, codecs and keys, held to the golden vectors. */
class BatchTest {
  private static final HexFormat HEX = HexFormat.of();
  private static final Partition PARTITION = new Partition("t", 0);
  private static final BatchWriter.Sequence UNNUMBERED = new BatchWriter.Sequence(-1, -1, -1);

  private record Entry(long timestamp, byte[] body) implements BatchWriter.Entry {}

  private static Stream<JsonNode> vectors(String file, String list) {
    return new JsonMapper()
        .readTree(Path.of("../../../proto/testdata/vectors", file))
        .get(list)
        .valueStream();
  }

  static Stream<Named<JsonNode>> batches() {
    return Stream.of("batches.json", "batches_foreign.json")
        .flatMap(file -> vectors(file, "batches"))
        .map(each -> Named.of(each.get("name").asString(), each));
  }

  private static byte[] bytes(JsonNode hex) {
    return hex.isNull() ? null : HEX.parseHex(hex.asString());
  }

  private static List<ConsumerRecord> golden(JsonNode vector) {
    int epoch = vector.at("/fields/leader_epoch").asInt();
    return vector
        .get("records")
        .valueStream()
        .map(
            r ->
                new ConsumerRecord(
                    PARTITION,
                    r.get("offset").asLong(),
                    epoch,
                    r.get("timestamp").asLong(),
                    bytes(r.get("key")),
                    bytes(r.get("value")),
                    r.get("headers").valueStream().map(BatchTest::header).toList()))
        .toList();
  }

  private static RecordHeader header(JsonNode header) {
    return new RecordHeader(
        new String(bytes(header.get("key")), UTF_8), bytes(header.get("value")));
  }

  @ParameterizedTest
  @MethodSource("batches")
  void reads(JsonNode vector) {
    var records =
        RecordBatch.split(ByteBuffer.wrap(bytes(vector.get("batch")))).get(0).records(PARTITION, 0);
    assertThat(records).hasSize(vector.at("/fields/count").asInt());
    if (!vector.get("records").isNull()) {
      assertThat(records).usingRecursiveComparison().isEqualTo(golden(vector));
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"one record", "odd records", "idempotent"})
  void builds(String name) {
    JsonNode vector =
        batches()
            .filter(each -> each.getName().equals(name))
            .findFirst()
            .orElseThrow()
            .getPayload();
    JsonNode fields = vector.get("fields");
    var entries =
        golden(vector).stream()
            .map(r -> new Entry(r.timestamp(), BatchWriter.body(r.key(), r.value(), r.headers())))
            .toList();
    var sequence =
        new BatchWriter.Sequence(
            fields.get("producer_id").asLong(),
            fields.get("producer_epoch").asInt(),
            fields.get("base_sequence").asInt());
    assertThat(BatchWriter.build(entries, Compression.NONE, sequence))
        .isEqualTo(ByteBuffer.wrap(bytes(vector.get("batch"))));
  }

  @Test
  void detectsEveryBitFlipAndTruncation() {
    ByteBuffer batch =
        BatchWriter.build(
            List.of(new Entry(0, BatchWriter.body(null, new byte[9], List.of()))),
            Compression.NONE,
            UNNUMBERED);
    for (int at = 16; at < batch.limit(); at++) {
      ByteBuffer cut = batch.slice(0, at);
      assertThatThrownBy(() -> RecordBatch.split(cut)).isInstanceOf(Malformed.class);
      batch.array()[at] ^= 1;
      assertThatThrownBy(() -> RecordBatch.split(batch)).isInstanceOf(Malformed.class);
      batch.array()[at] ^= 1;
    }
  }

  @Test
  void allocatesNothingForAClaimedSize() {
    assertThatThrownBy(
            () ->
                Codecs.decompress(
                    Compression.SNAPPY.ordinal(), ByteBuffer.wrap(HEX.parseHex("ffffffff070061"))))
        .isInstanceOf(Malformed.class);
    assertThatThrownBy(() -> Varint.getBytes(ByteBuffer.wrap(HEX.parseHex("feffffff0f"))))
        .isInstanceOf(Malformed.class);
  }

  @Test
  void readsFramesOfTheReferenceLibraries() throws Exception {
    File[] files =
        new File("../../conformance/frames").listFiles((dir, name) -> !name.endsWith(".md"));
    assertThat(files).isNotEmpty();
    for (File file : files) {
      String[] name = file.getName().split("[.]");
      int codec = Compression.valueOf(name[2].toUpperCase(Locale.ROOT)).ordinal();
      var hash = MessageDigest.getInstance("SHA-256");
      hash.update(Codecs.decompress(codec, ByteBuffer.wrap(Files.readAllBytes(file.toPath()))));
      assertThat(HEX.formatHex(hash.digest())).as(name[0]).startsWith(name[1]);
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"10610000", "10610200", "f0ffff00", "1f610100"})
  void refusesABrokenLz4Block(String block) {
    var frame = ByteBuffer.wrap(HEX.parseHex("04224d18604082" + "04000000" + block + "00000000"));
    assertThatThrownBy(() -> Codecs.decompress(Compression.LZ4.ordinal(), frame))
        .isInstanceOf(Malformed.class);
  }

  @Test
  void mapsKeysToPartitions() {
    assertThat(vectors("keys.json", "keys"))
        .isNotEmpty()
        .allMatch(
            v ->
                Partitioner.MURMUR2.partition(bytes(v.get("key")), v.get("partitions").asInt())
                    == v.get("partition").asInt());
  }
}
