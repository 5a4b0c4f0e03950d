import java.util.Map;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.listener.MessageListener;
import org.springframework.kafka.transaction.KafkaTransactionManager;

/** A listener container that copies topic input to topic output, one transaction per record: ADDRESSES. */
public class ExactlyOnceSpring {
    public static void main(String[] arguments) {
        // If a killed process has sent its offset, the next one waits for that transaction to time out.
        var producers = new DefaultKafkaProducerFactory<>(
            Map.of("bootstrap.servers", arguments[0], "transaction.timeout.ms", 20_000),
            new StringSerializer(), new StringSerializer());
        producers.setTransactionIdPrefix("pipeline-");
        var template = new KafkaTemplate<>(producers);
        MessageListener<String, String> listener =
            record -> template.send("output", record.key(), record.value());

        var properties = new ContainerProperties("input");
        properties.setMessageListener(listener);
        properties.setKafkaAwareTransactionManager(new KafkaTransactionManager<>(producers));
        var consumers = new DefaultKafkaConsumerFactory<>(Map.of(
            "bootstrap.servers", arguments[0], "group.id", "pipeline",
            "isolation.level", "read_committed", "auto.offset.reset", "earliest",
            "session.timeout.ms", 10_000), new StringDeserializer(), new StringDeserializer());
        new KafkaMessageListenerContainer<>(consumers, properties).start();
    }
}
