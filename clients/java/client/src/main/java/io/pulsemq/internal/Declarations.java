package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.protocol.Code;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * Tracks the topics and queue groups that a framework has declared but not created yet. Sends to
 * such a topic are retried, and workers don't join such a group before it has its settings.
 */
public final class Declarations {
  private final Set<String> topics = ConcurrentHashMap.newKeySet();
  private final Set<String> groups = ConcurrentHashMap.newKeySet();
  private volatile @Nullable Consumer<String> useListener;
  private volatile boolean brokerOptional;

  Declarations() {}

  /** Returns the mutable set of topics that are about to be created. */
  public Set<String> pendingTopics() {
    return topics;
  }

  /** Returns the mutable set of queue groups that are about to be configured. */
  public Set<String> pendingGroups() {
    return groups;
  }

  /** Sets whether the application has to start even if no broker is reachable. */
  public void setBrokerOptional(boolean optional) {
    brokerOptional = optional;
  }

  /** Returns whether constructors must not wait for a broker. */
  public boolean isBrokerOptional() {
    return brokerOptional;
  }

  /** Sets or removes a callback that can create a topic just before the application uses it. */
  public void setUseListener(@Nullable Consumer<String> listener) {
    useListener = listener;
  }

  /** Runs the callback on the calling thread, which must hold none of the client's shared locks. */
  public void beforeUse(String topic) {
    Consumer<String> listener = useListener;
    if (listener != null) {
      listener.accept(topic);
    }
  }

  static MqException notCreated(String kind, String name) {
    return new MqException(
        Code.PARTITION_UNAVAILABLE, kind + " '" + name + "' is declared but not created yet");
  }
}
