package io.pulsemq.internal;

import static java.util.concurrent.CompletableFuture.completedFuture;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.LeaderHint;
import io.pulsemq.protocol.MetadataBroker;
import io.pulsemq.protocol.MetadataRequest;
import io.pulsemq.protocol.MetadataResponse;
import io.pulsemq.protocol.MetadataTopic;
import io.pulsemq.protocol.TopicSelection;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import org.jspecify.annotations.Nullable;

/** The cache of topics and leaders. */
public final class Metadata {
  private static final Duration AGE_MAX = Duration.ofMinutes(1);

  private final ConnectionPool pool;
  private final Declarations declarations;
  private final Map<String, Topic> topics = new ConcurrentHashMap<>();
  private final Map<String, CompletableFuture<Topic>> asking = new ConcurrentHashMap<>();
  private String clusterId = "";

  Metadata(ConnectionPool pool, Declarations declarations) {
    this.pool = pool;
    this.declarations = declarations;
  }

  /** The topic as far as it is known, without waiting. Old knowledge is renewed meanwhile. */
  public @Nullable Topic known(String name) {
    Topic topic = topics.get(name);
    if (topic != null && topic.freshUntil().passed()) {
      refresh(name);
    }
    return topic;
  }

  /**
   * Returns the topic for choosing a partition, or null if an idle client must look it up first. A
   * busy client refreshes it in the background, before this happens.
   */
  public @Nullable Topic recent(String name) {
    Topic topic = known(name);
    return topic == null || System.nanoTime() - topic.freshUntil().nanoTime() > AGE_MAX.toNanos()
        ? null
        : topic;
  }

  /** The topic, from the cache if it is there. */
  public CompletableFuture<Topic> topic(String name) {
    Topic topic = known(name);
    return topic != null ? completedFuture(topic) : refresh(name);
  }

  /** Asks a broker. Callers share a question that is unanswered. */
  public CompletableFuture<Topic> refresh(String name) {
    var result = new CompletableFuture<Topic>();
    CompletableFuture<Topic> running = asking.putIfAbsent(name, result);
    if (running != null) {
      return running;
    }
    // Check first, because the topic may be created while the response is on its way.
    boolean pending = declarations.pendingTopics().contains(name);
    ask(TopicSelection.NAMES, List.of(name), ByteBuffer.allocate(0))
        .thenApply(answer -> store(name, answer, answer.topics().get(0)))
        .whenComplete(
            (topic, error) -> {
              asking.remove(name, result);
              if (error == null) {
                result.complete(topic);
              } else if (pending && Loop.unwrap(error).code() == Code.UNKNOWN_TOPIC) {
                result.completeExceptionally(Declarations.notCreated("topic", name));
              } else {
                result.completeExceptionally(error);
              }
            });
    return result;
  }

  /** Asks another broker about the topics of which this one is known to lead a partition. */
  CompletableFuture<List<MetadataTopic>> refreshLedBy(long node, Connection other) {
    List<String> names =
        topics.values().stream()
            .filter(topic -> topic.leaders().stream().anyMatch(leader -> leader.node() == node))
            .map(Topic::name)
            .toList();
    return ask(other, TopicSelection.NAMES, names, ByteBuffer.allocate(0))
        .thenApply(
            answer -> {
              answer.topics().forEach(found -> store(found.name(), answer, found));
              return answer.topics();
            });
  }

  /** Drops a topic that this client has changed. */
  public void forget(String name) {
    topics.remove(name);
    asking.remove(name);
  }

  /** Asks any broker for one page, and notes where the brokers listen. */
  public CompletableFuture<MetadataResponse> ask(
      int selection, List<String> names, ByteBuffer cursor) {
    return pool.any().thenCompose(broker -> ask(broker, selection, names, cursor));
  }

  CompletableFuture<MetadataResponse> ask(
      Connection broker, int selection, List<String> names, ByteBuffer cursor) {
    var request = new MetadataRequest(selection, names, List.of(), cursor, 0);
    var call = new Call<>(Command.METADATA, request::write, MetadataResponse::read);
    return broker
        .call(call)
        .thenApply(
            answer -> {
              for (MetadataBroker each : answer.brokers()) {
                pool.advertise(each.nodeId(), new Address(each.host(), each.port()));
              }
              return answer;
            });
  }

  /** Learns from a failure at a partition's leader, and returns the pause before the next try. */
  public Duration recover(Partition partition, MqException failure, Backoff backoff) {
    LeaderHint hint = failure.details().leader();
    if (hint != null && follow(partition, hint)) {
      if (!hint.address().isEmpty()) {
        pool.advertise(hint.nodeId(), Address.parse(hint.address()));
      }
      return Duration.ZERO;
    }
    if (failure.code() != Code.OVERLOADED) {
      pool.widen();
      refresh(partition.topic());
    }
    return backoff.next(failure);
  }

  private synchronized boolean follow(Partition partition, LeaderHint hint) {
    Topic topic = topics.get(partition.topic());
    if (topic == null
        || partition.number() >= topic.size()
        || hint.nodeId() == 0
        || hint.leaderEpoch() <= topic.leaders().get(partition.number()).epoch()) {
      return false;
    }
    topics.put(
        topic.name(),
        topic.with(partition.number(), new Topic.Leader(hint.nodeId(), hint.leaderEpoch())));
    return true;
  }

  private synchronized Topic store(String name, MetadataResponse answer, MetadataTopic found) {
    if (!answer.clusterId().equals(clusterId)) {
      clusterId = answer.clusterId();
      topics.clear();
    }
    Topic old = topics.get(name);
    if (old != null && answer.metadataEpoch() < old.metadataEpoch()) {
      return old;
    }
    if (found.error().code() != Code.NONE.number) {
      topics.remove(name);
      throw new MqException("cannot look up topic '" + name + "'", new MqException(found.error()));
    }
    // A leader that is older than a hint costs one more refusal, which brings the hint again.
    List<Topic.Leader> leaders =
        found.partitions().stream()
            .map(each -> new Topic.Leader(each.leader(), each.leaderEpoch()))
            .toList();
    var topic =
        new Topic(name, found.topicId(), leaders, answer.metadataEpoch(), Deadline.after(AGE_MAX));
    topics.put(name, topic);
    return topic;
  }
}
