package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.admin.NewTopic;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.Cluster;
import io.pulsemq.test.TestBroker;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiFunction;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Consumers warn of an object that is missing from tiered storage, and skip nothing. */
@Timeout(180)
class StorageErrorTest {
  private static final Duration PATIENCE = Duration.ofMinutes(1);

  private final Logger log = Logger.getLogger(Cluster.class.getName());

  @TempDir Path bucket;

  @Test
  void groupConsumerWarns() throws Exception {
    check(
        (client, group) -> {
          try (var consumer = client.groupConsumer(group, "t")) {
            return consumer.poll(1, PATIENCE).get(0);
          }
        });
  }

  @Test
  void queueConsumerWarns() throws Exception {
    check(
        (client, group) -> {
          try (var worker = client.queueConsumer(group, "t")) {
            return worker.poll(1, PATIENCE).get(0).record();
          }
        });
  }

  private void check(BiFunction<MqClient, String, ConsumerRecord> readFirst) throws Exception {
    try (var broker = TestBroker.start("remote.url=" + bucket, "storage.retention-interval=100ms");
        var client = MqClient.connect(broker.address())) {
      var topic = new NewTopic("t", 1).with("remote.storage.enable", "true");
      client.admin().createTopic(topic.with("local.retention.bytes", "0"));
      var producer = client.producer("t");
      for (int i = 0; i < 20; i++) { // fills an object
        producer.send(new byte[900_000]).join();
      }
      Optional<Path> found;
      while ((found = firstObject()).isEmpty()) {
        Thread.sleep(50);
      }
      Path object = found.get();
      Path hidden = Files.move(object, bucket.resolve("hidden"));

      var warning = new CompletableFuture<String>();
      log.setFilter(record -> warning.complete(record.getParameters()[1].toString()));
      var restored = warning.thenApply(text -> hidden.toFile().renameTo(object.toFile()));
      // Reads succeed until the broker has deleted its local copy.
      for (int group = 0; !warning.isDone(); group++) {
        assertThat(readFirst.apply(client, "g" + group).offset()).isZero();
      }
      assertThat(restored.get()).isTrue();
      assertThat(warning.get()).contains("tiered storage");
    } finally {
      log.setFilter(null);
    }
  }

  private Optional<Path> firstObject() throws Exception {
    try (var paths = Files.walk(bucket)) {
      return paths.filter(path -> path.getParent().endsWith("data")).sorted().findFirst();
    } catch (UncheckedIOException e) {
      return Optional.empty(); // the broker has renamed or deleted a file
    }
  }
}
