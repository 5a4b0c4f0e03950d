package io.pulsemq.test;

import static java.util.stream.Collectors.joining;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;

/**
 * A small broker for tests. It runs as a separate process, with a free loopback port and a
 * temporary data directory. The binary is {@code PULSEMQ_BIN} if that variable is set, then the one
 * in this artifact, and then {@code pulsemq} on the path.
 */
public final class TestBroker implements AutoCloseable {
  private static final int NODES_MAX = 7;
  private static final Duration IDLE_TIMEOUT = Duration.ofSeconds(30);

  private final List<BrokerProcess> nodes;

  private TestBroker(List<BrokerProcess> nodes) {
    this.nodes = nodes;
  }

  /**
   * Starts a broker and waits until it is ready. Each setting is a {@code key=value} pair from
   * docs/CONFIG.md.
   */
  public static TestBroker start(String... settings) {
    return launch(List.of(new BrokerProcess(List.of(settings))));
  }

  /**
   * Starts several nodes, for applications that ask for several replicas. They are killed and
   * restarted together. To control each node separately, use {@link #startCluster}.
   */
  public static TestBroker start(int nodes, String... settings) {
    if (nodes < 1 || nodes > NODES_MAX) {
      throw new IllegalArgumentException("nodes is " + nodes + "; it must be 1 to " + NODES_MAX);
    }
    return nodes == 1 ? start(settings) : launch(cluster(nodes, settings));
  }

  /**
   * Starts a cluster and waits until all of its brokers are ready. A cluster of three or more can
   * then survive the loss of any one broker.
   */
  public static List<TestBroker> startCluster(int size) {
    List<BrokerProcess> nodes =
        size == 1 ? cluster(size, "cluster.bootstrap-if-empty=true") : cluster(size);
    return launch(nodes).nodes.stream().map(node -> new TestBroker(List.of(node))).toList();
  }

  private static List<BrokerProcess> cluster(int size, String... settings) {
    List<String> seeds = Stream.generate(BrokerProcess::freeAddress).limit(size).toList();
    List<BrokerProcess> nodes = new ArrayList<>();
    for (String own : seeds) {
      Stream<String> membership =
          Stream.of(
              "broker.node-id=" + (nodes.size() + 1),
              "cluster.listen=" + own,
              "cluster.seeds=" + String.join(",", seeds),
              "replication.factor=" + Math.min(3, size));
      nodes.add(new BrokerProcess(Stream.concat(membership, Stream.of(settings)).toList()));
    }
    return nodes;
  }

  private static TestBroker launch(List<BrokerProcess> nodes) {
    var broker = new TestBroker(nodes);
    try {
      broker.restart();
      if (nodes.size() >= 3) {
        // A new cluster already serves clients while its first node is the only voter.
        nodes.get(0).awaitSafeToStop();
      }
      return broker;
    } catch (RuntimeException e) {
      broker.close();
      throw e;
    }
  }

  /** Returns the broker's address as {@code host:port}. Several nodes are separated by commas. */
  public String address() {
    return nodes.stream().map(BrokerProcess::address).collect(joining(","));
  }

  /** Creates topics with the broker's defaults, such as {@code partitions.default-count}. */
  public void createTopics(String... names) {
    Stream.of(names).forEach(api()::createTopic);
  }

  /** Calls {@link #awaitIdle(String, Duration)} with a timeout of 30 seconds. */
  public void awaitIdle(String group) {
    awaitIdle(group, IDLE_TIMEOUT);
  }

  /**
   * Waits until a queue group has no job that is ready, running or being dead-lettered. Jobs that
   * are delayed or waiting for a retry don't count. A consumer group is idle when it has no lag.
   *
   * @throws AssertionError if the group is not idle in time
   */
  public void awaitIdle(String group, Duration timeout) {
    api().awaitIdle(group, timeout);
  }

  /**
   * Ends the backoff of a queue group's failed jobs, and returns their number. Call {@link
   * #awaitIdle(String)} first, so that the broker knows about the failures.
   */
  public int retryNow(String group) {
    return api().retryNow(group);
  }

  /** Returns a topic's messages, oldest first. This includes finished jobs and affects no group. */
  public List<SentMessage> messages(String topic) {
    return api().messages(topic);
  }

  private AdminApi api() {
    return nodes.get(0).api();
  }

  /** Kills the process, like {@code kill -9}, and keeps its data. */
  public void kill() {
    nodes.forEach(BrokerProcess::kill);
  }

  /** Kills the broker if it is running, then starts it with the same data and address. */
  public void restart() {
    kill();
    nodes.forEach(BrokerProcess::launch);
    nodes.forEach(BrokerProcess::awaitReady);
  }

  /** Kills the broker and deletes its data. This also happens when the JVM exits. */
  @Override
  public void close() {
    nodes.forEach(BrokerProcess::close);
  }
}
