package io.pulsemq.internal;

import static java.util.concurrent.CompletableFuture.completedFuture;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.LeaderHint;
import io.pulsemq.protocol.MetadataBroker;
import io.pulsemq.protocol.MetadataPartition;
import io.pulsemq.protocol.MetadataRequest;
import io.pulsemq.protocol.MetadataResponse;
import io.pulsemq.protocol.MetadataTopic;
import io.pulsemq.protocol.TopicSelection;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/** The cache of topics and leaders. */
public final class Metadata {
  private static final Duration AGE_MAX = Duration.ofMinutes(1);

  final Silence silence;

  private final ConnectionPool pool;
  private final Declarations declarations;
  private final Map<String, Topic> topics = new ConcurrentHashMap<>();
  private final Map<String, CompletableFuture<Topic>> asking = new ConcurrentHashMap<>();
  private final Set<String> askingAnotherNode = ConcurrentHashMap.newKeySet();
  private final Map<Partition, Set<CompletableFuture<Void>>> waiters = new HashMap<>();
  private String clusterId = "";

  Metadata(ConnectionPool pool, Declarations declarations) {
    this.pool = pool;
    this.declarations = declarations;
    silence = pool.silence;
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

  /** Returns the known topics of which a broker leads a partition. */
  List<String> ledBy(long node) {
    return topics.values().stream()
        .filter(topic -> topic.leaders().stream().anyMatch(leader -> leader.node() == node))
        .map(Topic::name)
        .toList();
  }

  /** Asks another broker about the topics of which this one is known to lead a partition. */
  CompletableFuture<List<MetadataTopic>> refreshLedBy(long node, Connection other) {
    return ask(other, TopicSelection.NAMES, ledBy(node), ByteBuffer.allocate(0))
        .thenApply(
            answer -> {
              answer.topics().forEach(found -> store(found.name(), answer, found));
              if (!answer.cursor().hasRemaining()) {
                silence.polled(node, answer.metadataEpoch());
              }
              return answer.topics();
            });
  }

  /** Refreshes a suspect's topics. If nothing has changed, that takes one small request. */
  CompletableFuture<List<MetadataTopic>> pollAbout(long node) {
    return pool.anyBut(node).thenCompose(other -> pollAbout(node, other));
  }

  private CompletableFuture<List<MetadataTopic>> pollAbout(long node, Connection other) {
    return ask(other, TopicSelection.NAMES, List.of(), ByteBuffer.allocate(0))
        .thenCompose(
            current ->
                silence.wasPolled(node, current.metadataEpoch())
                    ? completedFuture(List.of())
                    : refreshLedBy(node, other));
  }

  /** Suspects a broker unless it accepts a connection within the failure timeout. */
  void suspectIfSlow(long node, CompletableFuture<?> dialing) {
    long timeout = silence.timeoutMillis();
    if (timeout > 0) {
      pool.after(
          Duration.ofMillis(timeout),
          () -> {
            if (!dialing.isDone()) {
              silence.suspect(node);
            }
          });
    }
  }

  /** Refreshes a topic in the background, avoiding a node that may have stopped. */
  void refreshWithout(long node, String name) {
    if (!pool.nodesBut(node).isEmpty() && askingAnotherNode.add(name)) {
      pool.anyBut(node)
          .thenCompose(
              other -> ask(other, TopicSelection.NAMES, List.of(name), ByteBuffer.allocate(0)))
          .thenAccept(answer -> store(name, answer, answer.topics().get(0)))
          .whenComplete((done, error) -> askingAnotherNode.remove(name));
    }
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

  /** Asks this broker for one page. */
  public CompletableFuture<MetadataResponse> ask(
      Connection broker, int selection, List<String> names, ByteBuffer cursor) {
    return send(broker, new MetadataRequest(selection, names, List.of(), cursor, 0));
  }

  /** Asks a broker for one page of all topics. A complete list needs a controller. */
  public CompletableFuture<MetadataResponse> list(
      Connection broker, ByteBuffer cursor, boolean complete) {
    var request =
        new MetadataRequest(TopicSelection.ALL, List.of(), List.of(), cursor, 0).withComplete(complete);
    return send(broker, request);
  }

  private CompletableFuture<MetadataResponse> send(Connection broker, MetadataRequest request) {
    var call = new Call<>(Command.METADATA, request::write, MetadataResponse::read);
    return broker
        .call(call)
        .thenApply(
            answer -> {
              for (MetadataBroker each : answer.brokers()) {
                pool.advertise(each.nodeId(), new Address(each.host(), each.port()));
              }
              silence.learn(answer.brokers().size() > 1 ? answer.failureTimeoutMs() : 0);
              return answer;
            });
  }

  /**
   * Learns from a failure at a partition's leader. The result completes when it is time to retry:
   * after the backoff, or as soon as a newer leader is known.
   */
  public CompletableFuture<Void> recover(
      Partition partition, MqException failure, Backoff backoff) {
    var ready = new CompletableFuture<Void>();
    if (failure.code() != Code.OVERLOADED && failure.code() != Code.TOO_MANY_SUBSCRIPTIONS) {
      Topic.Leader leader = follow(partition, failure.details().leader());
      if (leader != null) {
        if (backoff.skipsFor(leader)) {
          if (failure.details().leader() == null) {
            refresh(partition.topic()); // The move may be older than the failed request.
          }
          return completedFuture(null);
        }
        dropHint(partition, leader);
        completeOnMove(partition, leader, ready);
        if (failure.kind() == Kind.CONNECTION || failure.code() == Code.NOT_LEADER) {
          silence.suspect(leader.node());
        }
        if (failure.kind() == Kind.CONNECTION || failure.code() == Code.SHUTTING_DOWN) {
          refreshWithout(leader.node(), partition.topic());
        }
      }
      pool.widen();
      refresh(partition.topic());
    }
    Duration pause = backoff.next("requests to " + partition, failure);
    return ready.completeOnTimeout(null, pause.toMillis(), TimeUnit.MILLISECONDS);
  }

  /** Completes a future when a newer leader is known, unless something else completes it first. */
  synchronized void completeOnMove(
      Partition partition, Topic.Leader from, CompletableFuture<Void> waiter) {
    Topic.Leader current = leader(partition);
    if (current != null && current.moves() != from.moves()) {
      pool.execute(() -> waiter.complete(null));
    } else {
      waiters.computeIfAbsent(partition, key -> new HashSet<>()).add(waiter);
      waiter.thenRun(() -> removeWaiter(partition, waiter));
    }
  }

  private synchronized void removeWaiter(Partition partition, CompletableFuture<Void> waiter) {
    Set<CompletableFuture<Void>> all = waiters.get(partition);
    if (all.remove(waiter) && all.isEmpty()) {
      waiters.remove(partition);
    }
  }

  private Topic.@Nullable Leader leader(Partition partition) {
    Topic topic = topics.get(partition.topic());
    int number = partition.number();
    return topic == null || number < 0 || number >= topic.size()
        ? null
        : topic.leaders().get(number);
  }

  /** Applies a hint that is newer than the cache, and returns the cached leader. */
  private synchronized Topic.@Nullable Leader follow(
      Partition partition, @Nullable LeaderHint hint) {
    Topic.Leader old = leader(partition);
    if (old == null || hint == null) {
      return old;
    }
    var hinted = new Topic.Leader(hint.nodeId(), hint.leaderEpoch(), old.moves() + 1, true);
    if (!hinted.isNewerThan(old)) {
      return old;
    }
    if (!hint.address().isEmpty()) {
      pool.advertise(hint.nodeId(), Address.parse(hint.address()));
    }
    setLeader(partition, hinted);
    moved(partition, old, hinted);
    return hinted;
  }

  /** Lets metadata replace a hinted leader that has failed too, so a wrong hint cannot last. */
  private synchronized void dropHint(Partition partition, Topic.Leader failed) {
    if (failed.hinted() && leader(partition) == failed) {
      setLeader(partition, new Topic.Leader(failed.node(), failed.epoch(), failed.moves(), false));
    }
  }

  private void setLeader(Partition partition, Topic.Leader leader) {
    Topic topic = topics.get(partition.topic());
    if (topic != null) {
      topics.replace(topic.name(), topic.with(partition.number(), leader));
    }
  }

  private void moved(Partition partition, Topic.Leader previous, Topic.Leader leader) {
    if (previous.node() != leader.node()) {
      silence.demote(previous.node());
    }
    pool.endBackoff(leader.node());
    for (CompletableFuture<Void> waiter : waiters.getOrDefault(partition, Set.of())) {
      pool.execute(() -> waiter.complete(null));
    }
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
    List<Topic.Leader> before =
        old != null && old.id().equals(found.topicId()) ? old.leaders() : List.of();
    List<Topic.Leader> leaders = new ArrayList<>();
    for (MetadataPartition each : found.partitions()) {
      var listed = new Topic.Leader(each.leader(), each.leaderEpoch(), 0, false);
      int number = leaders.size();
      leaders.add(number < before.size() ? before.get(number).update(listed) : listed);
    }
    var topic =
        new Topic(name, found.topicId(), leaders, answer.metadataEpoch(), Deadline.after(AGE_MAX));
    topics.put(name, topic);
    for (int i = 0; i < Math.min(before.size(), leaders.size()); i++) {
      if (leaders.get(i).moves() != before.get(i).moves()) {
        moved(new Partition(name, i), before.get(i), leaders.get(i));
      }
    }
    return topic;
  }
}
