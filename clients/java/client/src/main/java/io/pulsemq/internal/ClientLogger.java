package io.pulsemq.internal;

import java.lang.System.Logger;
import java.text.MessageFormat;
import java.util.ResourceBundle;
import org.jspecify.annotations.Nullable;

/**
 * The client's logger. While the JVM is exiting, it also prints warnings and errors on standard
 * error, because logging frameworks shut down in their own hooks, which run at the same time.
 */
public final class ClientLogger implements Logger {
  private final Logger target;

  private ClientLogger(Logger target) {
    this.target = target;
  }

  /** Returns the logger that is named after a class. */
  public static Logger of(Class<?> source) {
    return new ClientLogger(System.getLogger(source.getName()));
  }

  @Override
  public String getName() {
    return target.getName();
  }

  @Override
  public boolean isLoggable(Level level) {
    return target.isLoggable(level);
  }

  @Override
  public void log(
      Level level, @Nullable ResourceBundle bundle, String text, @Nullable Throwable thrown) {
    target.log(level, bundle, text, thrown);
    if (mayBeLost(level)) {
      System.err.println("pulsemq: " + text + (thrown == null ? "" : ": " + thrown));
    }
  }

  @Override
  public void log(
      Level level, @Nullable ResourceBundle bundle, String format, Object @Nullable ... values) {
    target.log(level, bundle, format, values);
    if (mayBeLost(level)) {
      boolean plain = values == null || values.length == 0;
      System.err.println("pulsemq: " + (plain ? format : MessageFormat.format(format, values)));
    }
  }

  private static boolean mayBeLost(Level level) {
    return level.getSeverity() >= Level.WARNING.getSeverity() && JvmExit.hasBegun();
  }
}
