package io.pulsemq.test;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.BindException;
import java.net.HttpURLConnection;
import java.net.InetAddress;
import java.net.Proxy;
import java.net.ServerSocket;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * A small broker for tests. It runs as a separate process, with a free loopback port and a
 * temporary data directory. The binary is {@code PULSEMQ_BIN} if that variable is set, or else
 * {@code pulsemq} on the path.
 */
public final class TestBroker implements AutoCloseable {
  private static final List<String> SMALL =
      List.of(
          "broker.shards=1",
          "broker.reactors=1",
          "broker.pin-threads=false",
          "memory.limit=256MiB",
          "storage.journal-size=16MiB",
          "storage.journal-file-size=4MiB",
          "kafka.port=off");

  private static final int START_TIMEOUT_MILLIS = 120_000;
  private static final Pattern READY = Pattern.compile("\"ready\".*\"admin\":\"([^\"]+)\"");

  // A port looks free until its broker has bound it, and again while that broker is down.
  private static final Set<Integer> USED_PORTS = ConcurrentHashMap.newKeySet();

  private final List<String> settings;
  private final Path folder;
  private final Thread cleanup = new Thread(this::destroy);
  private volatile Process process;
  private final String address = freeAddress();
  private volatile String adminAddress;

  private TestBroker(List<String> settings) throws IOException {
    this.settings = settings;
    folder = Files.createTempDirectory("pulsemq");
  }

  /**
   * Starts a broker and waits until it is ready. Each setting is a {@code key=value} pair from
   * docs/CONFIG.md.
   */
  public static TestBroker start(String... settings) {
    try {
      var broker = new TestBroker(Stream.concat(SMALL.stream(), Stream.of(settings)).toList());
      Runtime.getRuntime().addShutdownHook(broker.cleanup);
      broker.restart();
      return broker;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /**
   * Starts a cluster and waits until all of its brokers are ready. A cluster of three or more can
   * then survive the loss of any one broker.
   */
  public static List<TestBroker> startCluster(int size) {
    List<String> seeds = Stream.generate(TestBroker::freeAddress).limit(size).toList();
    // Side by side: each waits for the others.
    Executor thread = task -> new Thread(task).start();
    List<CompletableFuture<TestBroker>> starting = new ArrayList<>();
    for (String own : seeds) {
      String[] settings = {
        "broker.node-id=" + (starting.size() + 1),
        "cluster.listen=" + own,
        "cluster.seeds=" + String.join(",", seeds),
        "replication.factor=" + Math.min(3, size)
      };
      starting.add(CompletableFuture.supplyAsync(() -> start(settings), thread));
    }
    List<TestBroker> brokers = starting.stream().map(CompletableFuture::join).toList();
    if (size >= 3) {
      // A new cluster already serves clients while its first node is the only voter.
      brokers.get(0).awaitSafeToStop();
    }
    return brokers;
  }

  private void awaitSafeToStop() {
    long deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(START_TIMEOUT_MILLIS);
    try {
      while (adminStatus("/can-stop") == HttpURLConnection.HTTP_UNAVAILABLE) {
        if (deadline - System.nanoTime() <= 0) {
          throw new IllegalStateException(
              "the cluster did not get three voters:\n" + Files.readString(folder.resolve("log")));
        }
        Thread.sleep(20);
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new IllegalStateException("interrupted while waiting for the cluster to start", e);
    }
  }

  private int adminStatus(String path) throws IOException {
    URI uri = URI.create("http://" + adminAddress + path);
    var connection = (HttpURLConnection) uri.toURL().openConnection(Proxy.NO_PROXY);
    connection.setReadTimeout(START_TIMEOUT_MILLIS);
    try {
      return connection.getResponseCode();
    } finally {
      connection.disconnect();
    }
  }

  /** Picks a new port below the ephemeral range, so that a restart can reuse it. */
  private static String freeAddress() {
    while (true) {
      int port = ThreadLocalRandom.current().nextInt(10_000, 32_000);
      if (!USED_PORTS.add(port)) {
        continue;
      }
      try (var socket = new ServerSocket(port, 1, InetAddress.getByName("127.0.0.1"))) {
        return "127.0.0.1:" + socket.getLocalPort();
      } catch (BindException expected) {
        // Try another.
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
  }

  /** Returns the broker's address as {@code host:port}. */
  public String address() {
    return address;
  }

  /** Kills the process, like {@code kill -9}, and keeps its data. */
  public void kill() {
    if (process != null) {
      process.destroyForcibly().onExit().join();
    }
  }

  /** Kills the broker if it is running, then starts it with the same data and address. */
  public void restart() {
    kill();
    String program = System.getenv().getOrDefault("PULSEMQ_BIN", "pulsemq");
    var builder =
        new ProcessBuilder(
            program,
            "--data-dir",
            folder.resolve("data").toString(),
            "--listen",
            address,
            "--admin",
            "127.0.0.1:0");
    settings.forEach(setting -> builder.command().addAll(List.of("--set", setting)));
    // The broker takes these variables for settings.
    builder.environment().keySet().removeIf(name -> name.startsWith("PULSEMQ_"));
    Path log = folder.resolve("log");
    try {
      process = builder.redirectErrorStream(true).redirectOutput(log.toFile()).start();
      awaitReady(log);
    } catch (IOException e) {
      throw new UncheckedIOException(
          "cannot run " + program + ": set PULSEMQ_BIN to the path of the pulsemq binary", e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new IllegalStateException("interrupted while waiting for the broker to start", e);
    }
  }

  private void awaitReady(Path log) throws IOException, InterruptedException {
    long deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(START_TIMEOUT_MILLIS);
    while (!process.waitFor(10, TimeUnit.MILLISECONDS) && deadline - System.nanoTime() > 0) {
      Matcher ready = READY.matcher(new String(Files.readAllBytes(log), UTF_8));
      if (ready.find()) {
        adminAddress = ready.group(1);
        return;
      }
    }
    kill();
    throw new IllegalStateException("the broker did not start:\n" + Files.readString(log));
  }

  /** Kills the broker and deletes its data. This also happens when the JVM exits. */
  @Override
  public void close() {
    destroy();
    try {
      Runtime.getRuntime().removeShutdownHook(cleanup);
    } catch (IllegalStateException expected) {
      // The JVM is ending.
    }
  }

  private synchronized void destroy() {
    kill();
    if (Files.exists(folder)) {
      try (Stream<Path> files = Files.walk(folder)) {
        files.sorted(Comparator.reverseOrder()).forEach(file -> file.toFile().delete());
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
  }
}
