package io.pulsemq;

import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.logging.Level;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.logging.SimpleFormatter;

/** Collects the client's warnings until it is closed. */
final class Warnings extends java.util.logging.Handler implements AutoCloseable {
  private final Logger logger = Logger.getLogger("io.pulsemq");
  private final BlockingQueue<String> lines = new LinkedBlockingQueue<>();

  Warnings() {
    logger.addHandler(this);
  }

  /** Waits for a warning that contains the text, and discards the ones before it. */
  void await(String text) throws InterruptedException {
    String line;
    do {
      line = lines.poll(30, TimeUnit.SECONDS);
      if (line == null) {
        throw new AssertionError("expected a warning with '" + text + "'");
      }
    } while (!line.contains(text));
  }

  /** Returns the warnings that no wait has discarded. */
  List<String> lines() {
    return List.copyOf(lines);
  }

  @Override
  public void publish(LogRecord record) {
    if (record.getLevel() == Level.WARNING) {
      lines.add(new SimpleFormatter().formatMessage(record));
    }
  }

  @Override
  public void flush() {}

  @Override
  public void close() {
    logger.removeHandler(this);
  }
}
