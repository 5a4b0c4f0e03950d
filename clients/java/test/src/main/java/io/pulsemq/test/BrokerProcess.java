package io.pulsemq.test;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.BindException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadLocalRandom;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** One node of a test broker. It keeps its address and data across restarts. */
final class BrokerProcess {
  private static final List<String> SMALL =
      List.of(
          "broker.shards=1",
          "broker.reactors=1",
          "broker.pin-threads=false",
          "memory.limit=256MiB",
          "storage.journal-size=16MiB",
          "storage.journal-file-size=4MiB",
          "topics.queue-backoff=0s",
          "kafka.port=off");

  private static final Duration START_TIMEOUT = Duration.ofMinutes(2);
  private static final Pattern READY = Pattern.compile("\"ready\".*\"admin\":\"([^\"]+)\"");

  // A port looks free until its broker has bound it, and again while that broker is down.
  private static final Set<Integer> USED_PORTS = ConcurrentHashMap.newKeySet();

  private final String program = BrokerBinary.find();
  private final String address = freeAddress();
  private final List<String> settings;
  private final Path folder;
  private final Thread cleanup = new Thread(this::destroy);
  private volatile Process process;
  private volatile AdminApi api;

  BrokerProcess(List<String> settings) {
    this.settings = Stream.concat(SMALL.stream(), settings.stream()).toList();
    try {
      folder = Files.createTempDirectory("pulsemq");
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    Runtime.getRuntime().addShutdownHook(cleanup);
  }

  /** Picks a new port below the ephemeral range, so that a restart can reuse it. */
  static String freeAddress() {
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

  String address() {
    return address;
  }

  AdminApi api() {
    return api;
  }

  void kill() {
    if (process != null) {
      process.destroyForcibly().onExit().join();
    }
  }

  /** Starts the process without waiting, because the nodes of a cluster wait for each other. */
  void launch() {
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
    } catch (IOException e) {
      throw new UncheckedIOException(
          "cannot run " + program + ": set PULSEMQ_BIN to the path of the pulsemq binary", e);
    }
  }

  void awaitReady() {
    var deadline = new Deadline(START_TIMEOUT);
    while (deadline.pause() && process.isAlive()) {
      Matcher ready = READY.matcher(log());
      if (ready.find()) {
        api = new AdminApi(ready.group(1));
        return;
      }
    }
    kill();
    throw new IllegalStateException("the broker did not start:\n" + log());
  }

  void awaitSafeToStop() {
    var deadline = new Deadline(START_TIMEOUT);
    while (!api.canStop()) {
      if (!deadline.pause()) {
        throw new IllegalStateException("the cluster did not get three voters:\n" + log());
      }
    }
  }

  private String log() {
    try {
      return new String(Files.readAllBytes(folder.resolve("log")), UTF_8);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  void close() {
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
