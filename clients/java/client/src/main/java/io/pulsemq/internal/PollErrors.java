package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.consumer.PartitionException;
import java.util.LinkedHashMap;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/**
 * The errors that a member's next polls throw. It keeps the latest one for each partition and for
 * the member itself. Not thread-safe.
 */
public final class PollErrors {
  private final Map<@Nullable Partition, MqException> pending = new LinkedHashMap<>();
  private @Nullable MqException end;

  /** Makes one poll throw this error. */
  public void add(MqException error) {
    if (end == null) {
      pending.put(error instanceof PartitionException one ? one.partition() : null, error);
    }
  }

  /** Makes every poll throw this error after the pending ones. Closing discards those. */
  public void end(MqException reason) {
    if (reason.kind() == Kind.CLOSED) {
      pending.clear();
      end = reason;
    } else if (end == null) {
      end = reason;
    }
  }

  /** Returns whether the member has failed or was closed. */
  public boolean hasEnded() {
    return end != null;
  }

  /** Returns whether the next poll has no error to throw. */
  public boolean isEmpty() {
    return end == null && pending.isEmpty();
  }

  /** Throws the next error, if there is one. */
  public void throwNext() {
    if (!pending.isEmpty()) {
      throw pending.remove(pending.keySet().iterator().next());
    }
    if (end != null) {
      throw end;
    }
  }
}
