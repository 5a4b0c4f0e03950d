import java.time.Duration;
import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.TimeWindows;

/**
 * Counts the values of topic smoke in a window, which takes a repartition topic and a changelog
 * that is both compacted and deleted by age: ADDRESS STATE_FOLDER.
 */
public class Streams {
    public static void main(String[] arguments) {
        var builder = new StreamsBuilder();
        builder.<String, String>stream("smoke")
            .groupBy((key, value) -> value)
            .windowedBy(TimeWindows.ofSizeWithNoGrace(Duration.ofDays(365)))
            .count()
            .toStream()
            .foreach((window, count) -> System.out.println(window.key() + "=" + count));
        new KafkaStreams(builder.build(), new StreamsConfig(Map.of(
            "bootstrap.servers", arguments[0], "state.dir", arguments[1],
            "application.id", "smoke", "commit.interval.ms", 200, "session.timeout.ms", 10_000,
            "default.key.serde", Serdes.StringSerde.class,
            "default.value.serde", Serdes.StringSerde.class))).start();
    }
}
