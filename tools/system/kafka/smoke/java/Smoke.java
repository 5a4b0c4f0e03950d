import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Kafka's own client, as ../../smoke_test.go drives it: VERB ADDRESS [SETTING=VALUE...]. */
public class Smoke {
    public static void main(String[] arguments) {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", arguments[1]));
        for (int i = 2; i < arguments.length; i++) {
            String[] setting = arguments[i].split("=", 2);
            settings.put(setting[0], setting[1]);
        }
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
            try (var producer = new KafkaProducer<>(settings, text, text)) {
                for (int i = 0; i < 100; i++) {
                    producer.send(new ProducerRecord<>("smoke", i % 4, null, codec + "-" + i));
                }
            }
        }
    }

    static void consume(Map<String, Object> settings) {
        settings.putAll(Map.of("group.id", "smoke", "auto.offset.reset", "earliest",
            "auto.commit.interval.ms", 200));
        var text = new StringDeserializer();
        try (var consumer = new KafkaConsumer<>(settings, text, text)) {
            consumer.subscribe(List.of("smoke"));
            for (boolean rewound = false;;) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    System.out.println(record.value());
                    if (record.value().equals("rewind") && !rewound) {
                        rewound = true;
                        consumer.seek(new TopicPartition("smoke", record.partition()), 0);
                    }
                }
            }
        }
    }
}
