package io.pulsemq.producer;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.Metadata;
import io.pulsemq.internal.Topic;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.function.ToIntFunction;
import org.jspecify.annotations.Nullable;

/** Looks a topic up, and shares its records out among the senders of its partitions. */
final class TopicSender {
  private final ProducerContext context;
  private final String name;
  private final Deque<PendingRecord> unrouted = new ArrayDeque<>();
  private final Map<Integer, PartitionSender> partitions = new HashMap<>();
  private final Backoff backoff = Backoff.retry();
  private @Nullable MqException lastFailure;

  /** No unrouted record names a higher partition than this. */
  private int partitionMax;

  /** Whether the records are waiting for metadata or for a custom partitioner. */
  private boolean lookingUp;

  /** Records without a key stay with one partition for a batch, so that batches are large. */
  private int sticky = ThreadLocalRandom.current().nextInt(1 << 16);

  TopicSender(ProducerContext context, String name) {
    this.context = context;
    this.name = name;
  }

  void add(PendingRecord record) {
    partitionMax = Math.max(unrouted.isEmpty() ? -1 : partitionMax, record.partition());
    unrouted.add(record);
  }

  void route() {
    if (lookingUp || unrouted.isEmpty()) {
      return;
    }
    Metadata metadata = context.cluster().metadata();
    Topic known = metadata.recent(name);
    if (known != null && partitionMax < known.size()) {
      route(known);
      return;
    }
    lookingUp = true;
    context.loop().when(metadata.refresh(name), this::route, this::lookupFailed);
  }

  private void route(Topic topic) {
    backoff.reset();
    Partitioner partitioner = context.settings().partitioner();
    if (partitioner == Partitioner.MURMUR2
        || unrouted.stream().noneMatch(PendingRecord::isPlacedByKey)) {
      distribute(topic, each -> true, each -> each.keyHash() % topic.size());
      return;
    }
    // The records stay in the queue while the application's code runs, so they can still expire.
    lookingUp = true;
    List<PendingRecord> records = List.copyOf(unrouted);
    context
        .loop()
        .when(
            CompletableFuture.supplyAsync(
                () -> partition(records, partitioner, topic.size()), context.partitionerThread()),
            chosen -> {
              distribute(topic, chosen::containsKey, record -> chosen.get(record).join());
              route();
            },
            this::lookupFailed);
  }

  /** Returns the partition of each record, or the exception that the partitioner threw for it. */
  private static Map<PendingRecord, CompletableFuture<Integer>> partition(
      List<PendingRecord> records, Partitioner partitioner, int partitions) {
    Map<PendingRecord, CompletableFuture<Integer>> chosen = new IdentityHashMap<>(records.size());
    for (PendingRecord record : records) {
      Supplier<Integer> choice =
          record.isPlacedByKey()
              ? () -> partitioner.partition(record.key(), partitions)
              : record::partition;
      chosen.put(record, CompletableFuture.supplyAsync(choice, Runnable::run));
    }
    return chosen;
  }

  /** Passes the records that are ready, from the head of the queue, to their partitions. */
  private void distribute(
      Topic topic, Predicate<PendingRecord> ready, ToIntFunction<PendingRecord> byKey) {
    lookingUp = false;
    List<PartitionSender> touched = new ArrayList<>();
    sticky %= topic.size();
    if (!sender(sticky).isGathering()) {
      sticky = (sticky + 1) % topic.size();
    }
    while (!unrouted.isEmpty() && ready.test(unrouted.peek())) {
      PendingRecord record = unrouted.remove();
      try {
        PartitionSender sender = sender(choose(record, topic, byKey));
        if (sender.add(record)) {
          touched.add(sender);
        }
      } catch (RuntimeException | Error e) {
        context.buffer().fail(List.of(record), new SendException(name, Loop.unwrap(e), 0, false));
      }
    }
    touched.forEach(PartitionSender::advance);
  }

  private int choose(PendingRecord record, Topic topic, ToIntFunction<PendingRecord> byKey) {
    int chosen = record.partition();
    if (record.isPlacedByKey()) {
      chosen = byKey.applyAsInt(record);
    } else if (chosen < 0) {
      if (sender(sticky).hasFullBatch()) {
        sticky = (sticky + 1) % topic.size();
      }
      chosen = sticky;
    }
    if (chosen < 0 || chosen >= topic.size()) {
      throw topic.lacks(chosen);
    }
    return chosen;
  }

  private PartitionSender sender(int number) {
    PartitionSender sender = partitions.get(number);
    if (sender == null) {
      sender = new PartitionSender(context, new Partition(name, number));
      partitions.put(number, sender);
    }
    return sender;
  }

  private void lookupFailed(MqException failure) {
    lastFailure = failure;
    if (failure.retriable()) {
      context
          .loop()
          .after(
              backoff.next("the lookup of topic '" + name + "'", failure),
              () -> {
                lookingUp = false;
                route();
              });
    } else {
      lookingUp = false;
      context.buffer().failUnsent(unrouted, record -> true, () -> failure);
    }
  }

  void expire() {
    context.buffer().failUnsent(unrouted, context::expired, () -> context.timeout(lastFailure));
    partitions.values().forEach(PartitionSender::expire);
  }

  void failAll(MqException failure) {
    context.buffer().failUnsent(unrouted, record -> true, () -> failure);
    partitions.values().forEach(sender -> sender.failAll(failure));
  }
}
