package io.pulsemq.producer;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.Metadata;
import io.pulsemq.internal.Topic;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;
import org.jspecify.annotations.Nullable;

/** Looks a topic up, and shares its records out among the senders of its partitions. */
final class TopicSender {
  private final ProducerContext context;
  private final String name;
  private final Deque<PendingRecord> unrouted = new ArrayDeque<>();
  private final Map<Integer, PartitionSender> partitions = new HashMap<>();
  private final Backoff backoff = Backoff.retry();
  private @Nullable MqException lastFailure;
  private boolean lookingUp;

  /** Records without a key stay with one partition for a batch, so that batches are large. */
  private int sticky = ThreadLocalRandom.current().nextInt(1 << 16);

  TopicSender(ProducerContext context, String name) {
    this.context = context;
    this.name = name;
  }

  void add(PendingRecord record) {
    unrouted.add(record);
  }

  void route() {
    if (lookingUp || unrouted.isEmpty()) {
      return;
    }
    Metadata metadata = context.cluster().metadata();
    Topic known = metadata.known(name);
    if (known != null && unrouted.stream().allMatch(record -> record.partition() < known.size())) {
      route(known);
      return;
    }
    lookingUp = true;
    context.loop().when(metadata.refresh(name), this::route, this::lookupFailed);
  }

  private void route(Topic topic) {
    lookingUp = false;
    backoff.reset();
    Set<PartitionSender> touched = new HashSet<>();
    sticky %= topic.size();
    if (!sender(sticky).isGathering()) {
      sticky = (sticky + 1) % topic.size();
    }
    while (!unrouted.isEmpty()) {
      PendingRecord record = unrouted.remove();
      try {
        PartitionSender sender = sender(choose(record, topic));
        sender.add(record);
        touched.add(sender);
      } catch (RuntimeException | Error e) {
        context.buffer().fail(List.of(record), new SendException(name, Loop.unwrap(e), 0, false));
      }
    }
    touched.forEach(PartitionSender::advance);
  }

  private int choose(PendingRecord record, Topic topic) {
    int chosen = record.partition();
    if (chosen < 0 && record.key() != null) {
      chosen = context.settings().partitioner().partition(record.key(), topic.size());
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
    return partitions.computeIfAbsent(
        number, n -> new PartitionSender(context, new Partition(name, n)));
  }

  private void lookupFailed(MqException failure) {
    lastFailure = failure;
    if (failure.retriable()) {
      context
          .loop()
          .after(
              backoff.next(failure),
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
