import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.ExactlyOnceSupport;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

/**
 * A source connector that copies topic input, at the brokers in its setting "addresses", to topic
 * output. It keeps its position only in Connect's source offsets.
 */
public class ExactlyOnceSource extends SourceConnector {
    private Map<String, String> settings;

    @Override public String version() { return "1"; }
    @Override public ConfigDef config() { return new ConfigDef(); }
    @Override public void start(Map<String, String> given) { settings = given; }
    @Override public void stop() { }
    @Override public Class<? extends Task> taskClass() { return Copy.class; }
    @Override public List<Map<String, String>> taskConfigs(int most) { return List.of(settings); }

    @Override
    public ExactlyOnceSupport exactlyOnceSupport(Map<String, String> given) {
        return ExactlyOnceSupport.SUPPORTED;
    }

    /** The connector's only task. */
    public static class Copy extends SourceTask {
        private KafkaConsumer<String, String> consumer;

        @Override public String version() { return "1"; }
        @Override public void stop() { consumer.close(); }

        @Override
        public void start(Map<String, String> given) {
            consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", given.get("addresses")),
                new StringDeserializer(), new StringDeserializer());
            consumer.assign(consumer.partitionsFor("input").stream()
                .map(info -> new TopicPartition("input", info.partition())).toList());
            for (var partition : consumer.assignment()) {
                var stored = context.offsetStorageReader().offset(Map.of("partition", partition.partition()));
                consumer.seek(partition, stored == null ? 0 : (Long) stored.get("next"));
            }
        }

        @Override
        public List<SourceRecord> poll() {
            var records = new ArrayList<SourceRecord>();
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                records.add(new SourceRecord(Map.of("partition", record.partition()),
                    Map.of("next", record.offset() + 1), "output",
                    Schema.STRING_SCHEMA, record.key(), Schema.STRING_SCHEMA, record.value()));
            }
            return records;
        }
    }
}
