import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Times plain sends and transactions of one record. The arguments are a name for this client's
 * topics and its retry backoff in milliseconds. Each line of standard input is a command, and gets
 * one number in response. Any failure ends the program.
 *
 * <pre>
 * ADDRESS plain|records|offsets COUNT   runs COUNT operations; prints their median in nanoseconds
 * ADDRESS flush MESSAGES                sets Kafka's log.flush.interval.messages
 * ADDRESS verify 0                      checks the records and the offset of all transactions
 * </pre>
 */
public final class Transactions {
    private static final byte[] VALUE = new byte[256];
    private static final Duration WAIT = Duration.ofSeconds(30);

    private final String name;
    private final Map<String, Object> common;
    private final Admin admin;
    private final KafkaProducer<byte[], byte[]> plain;
    private final KafkaProducer<byte[], byte[]> transactional;
    private final ConsumerGroupMetadata member;
    /** Plain sends go to the input, and transactions commit offsets for it. */
    private final TopicPartition input;
    private final TopicPartition output;
    private long committedRecords;
    private long committedOffset;

    private Transactions(String address, String name, String backoff) throws Exception {
        this.name = name;
        common = Map.of("bootstrap.servers", address, "retry.backoff.ms", backoff,
                "enable.metrics.push", false);
        input = new TopicPartition(name + "-input", 0);
        output = new TopicPartition(name + "-output", 0);
        admin = Admin.create(common);
        admin.createTopics(List.of(new NewTopic(input.topic(), 1, (short) 1),
                new NewTopic(output.topic(), 1, (short) 1))).all().get();
        plain = producer(Map.of());
        transactional = producer(Map.of("transactional.id", name));
        transactional.initTransactions();

        // The consumer stays open, so that the broker has a real member to check.
        var consumer = consumer(Map.of("group.id", name, "enable.auto.commit", false,
                "max.poll.interval.ms", Integer.MAX_VALUE));
        consumer.subscribe(List.of(input.topic()));
        for (long deadline = deadline(); consumer.assignment().isEmpty(); ) {
            check(deadline, "the consumer got no partition");
            consumer.poll(Duration.ofMillis(10));
        }
        member = consumer.groupMetadata();
    }

    public static void main(String[] args) throws Exception {
        var brokers = new HashMap<String, Transactions>();
        var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = lines.readLine()) != null; ) {
            String[] words = line.split(" ");
            if (!brokers.containsKey(words[0])) {
                brokers.put(words[0], new Transactions(words[0], args[0], args[1]));
            }
            Transactions broker = brokers.get(words[0]);
            System.out.println(switch (words[1]) {
                case "flush" -> broker.setFlush(words[2]);
                case "verify" -> broker.verify();
                default -> broker.median(words[1], Integer.parseInt(words[2]));
            });
        }
    }

    private long median(String workload, int count) throws Exception {
        long[] took = new long[count];
        for (int i = 0; i < count; i++) {
            long start = System.nanoTime();
            switch (workload) {
                case "plain" -> plain.send(record(input)).get();
                case "records" -> transact(false);
                case "offsets" -> transact(true);
                default -> throw new IllegalArgumentException("unknown workload " + workload);
            }
            took[i] = System.nanoTime() - start;
        }
        Arrays.sort(took);
        return took[count / 2];
    }

    private void transact(boolean withOffset) {
        transactional.beginTransaction();
        transactional.send(record(output));
        if (withOffset) {
            transactional.sendOffsetsToTransaction(
                    Map.of(input, new OffsetAndMetadata(++committedOffset)), member);
        }
        transactional.commitTransaction();
        committedRecords++;
    }

    /** Changes the broker's setting, and waits until the internal topics have it too. */
    private long setFlush(String messages) throws Exception {
        var change = new AlterConfigOp(new ConfigEntry("log.flush.interval.messages", messages),
                AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(
                Map.of(new ConfigResource(ConfigResource.Type.BROKER, ""), List.of(change)))
                .all().get();
        var topics = List.of(output.topic(), "__transaction_state", "__consumer_offsets").stream()
                .map(topic -> new ConfigResource(ConfigResource.Type.TOPIC, topic)).toList();
        long deadline = deadline();
        while (!admin.describeConfigs(topics).all().get().values().stream()
                .allMatch(config -> config.get("flush.messages").value().equals(messages))) {
            check(deadline, "the topics did not get flush.messages=" + messages);
        }
        return topics.size();
    }

    private long verify() throws Exception {
        long read = 0;
        try (var reader = consumer(Map.of("isolation.level", "read_committed",
                "auto.offset.reset", "earliest", "fetch.max.wait.ms", 10))) {
            reader.assign(List.of(output));
            for (long deadline = deadline(); read < committedRecords; ) {
                check(deadline, "read only " + read + " of " + committedRecords + " records");
                read += reader.poll(Duration.ofMillis(10)).count();
            }
        }
        for (long deadline = deadline(); ; ) {
            long offset = admin.listConsumerGroupOffsets(name).partitionsToOffsetAndMetadata().get()
                    .get(input).offset();
            if (read == committedRecords && offset == committedOffset) {
                return read;
            }
            check(deadline, "found " + read + " records and offset " + offset + ", but committed "
                    + committedRecords + " records and offset " + committedOffset);
        }
    }

    private static ProducerRecord<byte[], byte[]> record(TopicPartition to) {
        return new ProducerRecord<>(to.topic(), to.partition(), null, VALUE);
    }

    private KafkaProducer<byte[], byte[]> producer(Map<String, Object> more) {
        var settings = with(more);
        settings.put("linger.ms", 0); // by default, version 4 delays a plain send by 5 ms
        return new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    }

    private KafkaConsumer<byte[], byte[]> consumer(Map<String, Object> more) {
        return new KafkaConsumer<>(with(more), new ByteArrayDeserializer(),
                new ByteArrayDeserializer());
    }

    private Map<String, Object> with(Map<String, Object> more) {
        var settings = new HashMap<>(common);
        settings.putAll(more);
        return settings;
    }

    private static long deadline() {
        return System.nanoTime() + WAIT.toNanos();
    }

    private static void check(long deadline, String failure) {
        if (System.nanoTime() - deadline > 0) {
            throw new IllegalStateException(failure);
        }
    }
}
