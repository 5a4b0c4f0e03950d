import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.sink.SinkConnector;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;

/** A connector for a Connect worker that prints what it is given. */
public class PrintSink extends SinkConnector {
    private Map<String, String> settings;

    @Override public String version() { return "1"; }
    @Override public ConfigDef config() { return new ConfigDef(); }
    @Override public void start(Map<String, String> given) { settings = given; }
    @Override public void stop() { }
    @Override public Class<? extends Task> taskClass() { return Print.class; }
    @Override public List<Map<String, String>> taskConfigs(int most) { return List.of(settings); }

    /** Its task. */
    public static class Print extends SinkTask {
        @Override public String version() { return "1"; }
        @Override public void start(Map<String, String> given) { }
        @Override public void stop() { }

        @Override
        public void put(Collection<SinkRecord> records) {
            records.forEach(record -> System.out.println(record.value()));
        }
    }
}
