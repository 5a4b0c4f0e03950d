package io.pulsemq.test;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.FutureTask;

/** A main class of the test's class path in a JVM of its own, to see what a crash does to it. */
public final class TestApplication implements AutoCloseable {
  private final List<String> command = new ArrayList<>();
  private final Thread cleanup = new Thread(this::kill);
  private volatile Process process;

  private TestApplication() {}

  /** Starts it, and does not wait for it. Its output goes to the test's. */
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

  /** Ends the process as {@code kill -9} does. */
  public void kill() {
    if (process != null) {
      process.destroyForcibly().onExit().join();
    }
  }

  /** Kills it if it runs, and starts it with the arguments that it had and these. */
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
