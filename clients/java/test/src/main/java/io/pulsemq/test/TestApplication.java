package io.pulsemq.test;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.FutureTask;

/**
 * An application that runs in its own JVM with the test's class path, so that a test can crash it.
 */
public final class TestApplication implements AutoCloseable {
  private final List<String> command = new ArrayList<>();
  private final Thread cleanup = new Thread(this::kill);
  private volatile Process process;

  private TestApplication() {}

  /** Starts the main class without waiting for it. Its output goes to the test's output. */
  public static TestApplication start(Class<?> main, String... arguments) {
    var application = new TestApplication();
    String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
    Collections.addAll(application.command, java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC");
    Collections.addAll(
        application.command, "-cp", System.getProperty("java.class.path"), main.getName());
    Runtime.getRuntime().addShutdownHook(application.cleanup);
    application.restart(arguments);
    return application;
  }

  /** Kills the process, like {@code kill -9}. */
  public void kill() {
    if (process != null) {
      process.destroyForcibly().onExit().join();
    }
  }

  /** Kills the process if it is running, then starts it with its previous arguments plus these. */
  public void restart(String... more) {
    kill();
    Collections.addAll(command, more);
    try {
      process = new ProcessBuilder(command).redirectErrorStream(true).start();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    InputStream output = process.getInputStream();
    new Thread(new FutureTask<>(() -> output.transferTo(System.out))).start();
  }

  @Override
  public void close() {
    kill();
    Runtime.getRuntime().removeShutdownHook(cleanup);
  }
}
