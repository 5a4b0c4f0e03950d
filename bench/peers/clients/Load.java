import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.StringReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.LongStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Load through Kafka's own producer. Kafka's ProducerPerformance cannot keep a given number of
 * requests in flight, and would start with cold code in every run. Each line of standard input is
 * a run, as KEY=VALUE words, and is answered by a line of JSON. Any failure ends the program.
 */
public final class Load {
    /** Of records that the client batches by itself, one in so many is timed. */
    private static final int TIMED_EVERY = 100;

    private static final long SECOND = 1_000_000_000L;

    private final Properties settings = new Properties();
    private final String address;
    private final String topic;
    private final AtomicLong unsent;
    private final LongStream.Builder latencies = LongStream.builder();
    private long[] bySecond = new long[0];
    private long start;

    private Load(String address, String line) throws Exception {
        this.address = address;
        settings.load(new StringReader(line.replace(' ', '\n')));
        topic = settings.getProperty("topic");
        unsent = new AtomicLong(limit("records"));
    }

    public static void main(String[] args) {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", args[0]))) {
            for (String line; (line = input.readLine()) != null; ) {
                System.out.println(new Load(args[0], line).run(admin));
            }
        } catch (Exception e) {
            exitOn(e);
        }
    }

    private static void exitOn(Exception failure) {
        if (failure != null) {
            failure.printStackTrace();
            System.exit(1);
        }
    }

    private int number(String key) {
        return Integer.parseInt(settings.getProperty(key));
    }

    /** A setting of which 0 means no limit. */
    private long limit(String key) {
        long value = Long.parseLong(settings.getProperty(key));
        return value == 0 ? Long.MAX_VALUE : value;
    }

    private String run(Admin admin) throws Exception {
        var configs = Map.of("flush.messages", Long.toString(limit("flush")),
                "retention.bytes", Long.toString(limit("retention")));
        var spec = new NewTopic(topic, number("partitions"), (short) 1).configs(configs);
        admin.createTopics(List.of(spec)).all().get();
        var senders = new ArrayList<Sender>();
        for (int i = 0; i < number("producers"); i++) {
            senders.add(new Sender(i % number("partitions")));
        }
        long before = stored(admin);
        var threads = Executors.newCachedThreadPool();
        start = System.nanoTime();
        for (var done : threads.invokeAll(senders)) {
            done.get();
        }
        long took = System.nanoTime() - start;
        threads.shutdown();
        senders.forEach(sender -> sender.producer.close());
        long stored = stored(admin) - before;
        admin.deleteTopics(List.of(topic)).all().get();
        long[] sorted = latencies.build().sorted().toArray();
        return String.format("{\"Acked\":%s,\"Stored\":%s,\"Took\":%s,"
                + "\"P50\":%s,\"P99\":%s,\"P999\":%s,\"BySecond\":%s,"
                + "\"Version\":\"Apache Kafka %s\"}",
                Arrays.stream(bySecond).sum(), stored, took, sorted[sorted.length / 2],
                sorted[(int) (sorted.length * 0.99)], sorted[(int) (sorted.length * 0.999)],
                Arrays.toString(Arrays.copyOf(bySecond, (int) (took / SECOND))),
                version());
    }

    private static String version() throws Exception {
        var build = new Properties();
        try (var text = Admin.class.getResourceAsStream("/kafka/kafka-version.properties")) {
            build.load(text);
        }
        return build.getProperty("version");
    }

    private long stored(Admin admin) throws Exception {
        var ends = new HashMap<TopicPartition, OffsetSpec>();
        for (int i = 0; i < number("partitions"); i++) {
            ends.put(new TopicPartition(topic, i), OffsetSpec.latest());
        }
        return admin.listOffsets(ends).all().get().values().stream()
                .mapToLong(end -> end.offset()).sum();
    }

    private synchronized void acknowledged(long sent, int records) {
        long now = System.nanoTime();
        int second = (int) ((now - start) / SECOND);
        if (second >= bySecond.length) {
            bySecond = Arrays.copyOf(bySecond, second + 1);
        }
        bySecond[second] += records;
        latencies.add(now - sent);
    }

    /** One producer with one batch in flight, or with the client's defaults when batch is 0. */
    private final class Sender implements Callable<Void> {
        private final int batch = number("batch");
        private final KafkaProducer<byte[], byte[]> producer;
        private final ProducerRecord<byte[], byte[]> record;

        Sender(int partition) throws Exception {
            byte[] value = new byte[number("bytes")];
            new Random(partition).nextBytes(value);
            record = new ProducerRecord<>(topic, batch == 0 ? null : partition, null, value);
            var config = new HashMap<String, Object>(Map.of("bootstrap.servers", address));
            if (batch > 0) { // a batch leaves whole, at the flush
                config.put("batch.size", batch * (value.length + 32) + 1024);
                config.put("linger.ms", batch == 1 ? 0 : 10_000);
                config.put("retry.backoff.ms", 5); // each new producer waits for it once
            }
            var bytes = new ByteArraySerializer();
            producer = new KafkaProducer<>(config, bytes, bytes);
            var first = producer.send(record); // connects before the time counts
            producer.flush();
            first.get();
        }

        @Override
        public Void call() throws Exception {
            long nanos = limit("nanos");
            int step = batch == 0 ? TIMED_EVERY : batch;
            Callback check = (metadata, failure) -> exitOn(failure);
            while (System.nanoTime() - start < nanos && unsent.getAndAdd(-step) > 0) {
                for (int i = 1; i < step; i++) {
                    producer.send(record, check);
                }
                long sent = System.nanoTime();
                var last = producer.send(record, (metadata, failure) -> {
                    exitOn(failure);
                    acknowledged(sent, step);
                });
                if (batch == 1) {
                    last.get();
                } else if (batch > 1) {
                    producer.flush();
                }
            }
            producer.flush();
            return null;
        }
    }
}
