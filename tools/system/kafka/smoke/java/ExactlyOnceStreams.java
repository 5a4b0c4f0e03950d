import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;

/**
 * Counts the numbers in topic input by their last digit, which needs a repartition topic and a
 * state store. For each number it writes "NUMBER COUNT" to topic output:
 * ADDRESSES STATE_DIRECTORY CLIENT_ID.
 */
public class ExactlyOnceStreams {
    public static void main(String[] arguments) {
        var builder = new StreamsBuilder();
        builder.<String, String>stream("input")
            .groupBy((key, number) -> number.substring(number.length() - 1))
            .aggregate(() -> "none 0",
                (digit, number, last) -> number + " " + (Long.parseLong(last.split(" ")[1]) + 1))
            .toStream()
            .to("output");
        new KafkaStreams(builder.build(), new StreamsConfig(Map.of(
            "bootstrap.servers", arguments[0], "state.dir", arguments[1], "client.id", arguments[2],
            "application.id", "pipeline", "processing.guarantee", "exactly_once_v2",
            "statestore.cache.max.bytes", 0, // the cache would merge the results for a digit
            "session.timeout.ms", 10_000,
            "default.key.serde", Serdes.StringSerde.class,
            "default.value.serde", Serdes.StringSerde.class))).start();
    }
}
