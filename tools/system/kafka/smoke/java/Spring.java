import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.ConsumerAwareMessageListener;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;

/** Spring's template and listener container, as ../../smoke_test.go drives them: VERB ADDRESS. */
public class Spring {
    public static void main(String[] arguments) {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", arguments[1]));
        if (arguments[0].equals("produce")) {
            produce(settings);
        } else {
            consume(settings);
        }
    }

    static void produce(Map<String, Object> settings) {
        for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
            settings.put("compression.type", codec);
            var text = new StringSerializer();
            var factory = new DefaultKafkaProducerFactory<>(settings, text, text);
            var template = new KafkaTemplate<>(factory);
            for (int i = 0; i < 100; i++) {
                template.send("smoke", i % 4, "key", codec + "-" + i);
            }
            factory.destroy();
        }
    }

    static void consume(Map<String, Object> settings) {
        settings.putAll(Map.of("group.id", "smoke", "auto.offset.reset", "earliest"));
        var rewound = new AtomicBoolean();
        ConsumerAwareMessageListener<String, String> listener = (record, consumer) -> {
            System.out.println(record.value());
            if (record.value().equals("rewind") && !rewound.getAndSet(true)) {
                consumer.seek(new TopicPartition("smoke", record.partition()), 0);
            }
        };
        var properties = new ContainerProperties("smoke");
        properties.setMessageListener(listener);
        var text = new StringDeserializer();
        var factory = new DefaultKafkaConsumerFactory<>(settings, text, text);
        new KafkaMessageListenerContainer<>(factory, properties).start();
    }
}
