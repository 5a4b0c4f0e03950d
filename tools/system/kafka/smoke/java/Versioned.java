import java.time.Duration;
import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/**
 * Counts the values of topic smoke in a versioned store, whose changelog has a compaction lag:
 * ADDRESS STATE_DIRECTORY.
 */
public class Versioned {
    public static void main(String[] arguments) {
        var builder = new StreamsBuilder();
        builder.<String, String>stream("smoke")
            .groupBy((key, value) -> value)
            .count(Materialized.as(
                Stores.persistentVersionedKeyValueStore("counts", Duration.ofHours(1))))
            .toStream()
            .foreach((word, count) -> System.out.println(word + "=" + count));
        new KafkaStreams(builder.build(), new StreamsConfig(Map.of(
            "bootstrap.servers", arguments[0], "state.dir", arguments[1],
            "application.id", "smoke", "commit.interval.ms", 200, "session.timeout.ms", 10_000,
            "default.key.serde", Serdes.StringSerde.class,
            "default.value.serde", Serdes.StringSerde.class))).start();
    }
}
