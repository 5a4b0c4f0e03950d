package io.pulsemq.internal;

import static java.util.concurrent.CompletableFuture.completedFuture;

import io.pulsemq.MqException;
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
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/** The cache of topics and leaders. */
public final class Metadata {
  private static final Duration AGE_MAX = Duration.ofMinutes(1);

  /** Completes when a broker has listed another one. */
  final CompletableFuture<Void> severalBrokers = new CompletableFuture<>();

  private final ConnectionPool pool;
  private final Declarations declarations;
  private final Map<String, Topic> topics = new ConcurrentHashMap<>();
  private final Map<String, CompletableFuture<Topic>> asking = new ConcurrentHashMap<>();
  private final Map<Partition, Set<CompletableFuture<Void>>> waiters = new HashMap<>();
  private String clusterId = "";
  private volatile List<Long> brokers = List.of();

  /** No cached topic has missed a leader change up to this metadata epoch. */
  private long readAt;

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

  /** Returns the brokers in the latest response. */
  List<Long> brokers() {
    return brokers;
  }

  /** Returns the known topics of which a broker leads a partition. */
  List<Topic> ledBy(long node) {
    return topics.values().stream()
        .filter(topic -> topic.leaders().stream().anyMatch(leader -> leader.node() == node))
        .toList();
  }

  synchronized long readAt() {
    return readAt;
  }

  /** Waits for a leader change after an epoch. The broker responds immediately if that is 0. */
  CompletableFuture<MetadataResponse> watch(Connection broker, long epoch) {
    var request = byId(List.of(), ByteBuffer.allocate(0)).withWatchEpoch(epoch);
    return send(broker, request, epoch == 0 ? 0 : LeaderWatch.TIMEOUT.toMillis());
  }

  /** Refreshes the cached topics that are older than an epoch, from a broker that has it. */
  CompletableFuture<Void> readTopics(Connection broker, long epoch) {
    List<UUID> ids;
    synchronized (this) {
      readAt = Math.max(readAt, epoch); // before the requests, because a store may lower it
      ids = topics.values().stream().filter(t -> t.metadataEpoch() < epoch).map(Topic::id).toList();
    }
    if (ids.isEmpty()) {
      return completedFuture(null);
    }
    return readPages(broker, ids, ByteBuffer.allocate(0))
        .orTimeout(LeaderWatch.TIMEOUT.toMillis(), TimeUnit.MILLISECONDS)
        .whenComplete(
            (done, error) -> {
              synchronized (this) {
                readAt = error == null ? readAt : 0;
              }
            });
  }

  /** Reads topics by ID, because a name could create a deleted topic again. */
  private CompletableFuture<Void> readPages(Connection broker, List<UUID> ids, ByteBuffer cursor) {
    return send(broker, byId(ids, cursor), 0)
        .thenCompose(
            page -> {
              page.topics().forEach(found -> storeIfCached(page, found));
              return page.cursor().hasRemaining()
                  ? readPages(broker, ids, page.cursor())
                  : completedFuture(null);
            });
  }

  private static MetadataRequest byId(List<UUID> ids, ByteBuffer cursor) {
    return new MetadataRequest(TopicSelection.IDS, List.of(), ids, cursor, 0);
  }

  /** Skips a topic that this client has changed, and so dropped, since it sent the request. */
  private synchronized void storeIfCached(MetadataResponse page, MetadataTopic found) {
    if (found.error().code() == Code.NONE.number && topics.containsKey(found.name())) {
      store(found.name(), page, found);
    }
  }

  /** Drops a topic that this client has changed. */
  public synchronized void forget(String name) {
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
    return send(broker, new MetadataRequest(selection, names, List.of(), cursor, 0), 0);
  }

  /** Asks a broker for one page of all topics. A complete list needs a controller. */
  public CompletableFuture<MetadataResponse> list(
      Connection broker, ByteBuffer cursor, boolean complete) {
    var request = new MetadataRequest(TopicSelection.ALL, List.of(), List.of(), cursor, 0);
    return send(broker, request.withComplete(complete), 0);
  }

  private CompletableFuture<MetadataResponse> send(
      Connection broker, MetadataRequest request, long waitMillis) {
    var call = new Call<>(Command.METADATA, request::write, MetadataResponse::read, waitMillis);
    return broker
        .call(call)
        .thenApply(
            answer -> {
              for (MetadataBroker each : answer.brokers()) {
                pool.advertise(each.nodeId(), new Address(each.host(), each.port()));
              }
              brokers = answer.brokers().stream().map(MetadataBroker::nodeId).toList();
              if (answer.brokers().size() > 1) {
                severalBrokers.complete(null);
              }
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
      }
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
    moved(partition, hinted);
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

  private void moved(Partition partition, Topic.Leader leader) {
    pool.endBackoff(leader.node());
    for (CompletableFuture<Void> waiter : waiters.getOrDefault(partition, Set.of())) {
      pool.execute(() -> waiter.complete(null));
    }
  }

  private synchronized Topic store(String name, MetadataResponse answer, MetadataTopic found) {
    if (!answer.clusterId().equals(clusterId)) {
      clusterId = answer.clusterId();
      topics.clear();
      readAt = 0;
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
    boolean replicated = found.partitions().stream().anyMatch(each -> each.replicas().size() > 1);
    long epoch = answer.metadataEpoch();
    var topic =
        new Topic(name, found.topicId(), leaders, replicated, epoch, Deadline.after(AGE_MAX));
    topics.put(name, topic);
    readAt = Math.min(readAt, epoch);
    for (int i = 0; i < Math.min(before.size(), leaders.size()); i++) {
      if (leaders.get(i).moves() != before.get(i).moves()) {
        moved(new Partition(name, i), leaders.get(i));
      }
    }
    return topic;
  }
}
