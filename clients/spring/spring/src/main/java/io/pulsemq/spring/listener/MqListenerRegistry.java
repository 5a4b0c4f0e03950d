package io.pulsemq.spring.listener;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.function.Consumer;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.context.SmartLifecycle;
import org.springframework.util.Assert;

/** The registry of listener containers. It starts and stops them with the application. */
public class MqListenerRegistry implements SmartLifecycle, DisposableBean {
  private final Map<String, MqListenerContainer> containers = new ConcurrentSkipListMap<>();
  private final List<Consumer<MqListenerContainer>> watchers = new ArrayList<>();
  private volatile boolean running;

  /**
   * Adds a container. If the application is running and auto-startup is enabled, it also starts the
   * container.
   */
  public void register(MqListenerContainer container) {
    register(container, container.isAutoStartup());
  }

  synchronized void register(MqListenerContainer container, boolean start) {
    containers.values().forEach(other -> requireSameKind(container, other));
    String id = container.getEndpoint().id();
    Assert.isNull(
        containers.putIfAbsent(id, container), "another listener has the ID '" + id + "'");
    watchers.forEach(watcher -> watcher.accept(container));
    if (running && start) {
      container.start();
    }
  }

  /** Listeners that don't start together, or that may use different clusters, can't conflict. */
  private static void requireSameKind(MqListenerContainer added, MqListenerContainer other) {
    if (added.isAutoStartup()
        && other.isAutoStartup()
        && added.client == other.client
        && added.endpoint.group().equals(other.endpoint.group())
        && added.endpoint.queue() != other.endpoint.queue()) {
      throw new IllegalArgumentException(
          "listeners '%s' and '%s' use '%s' as both a consumer group and a queue group: "
                  .formatted(other.endpoint.id(), added.endpoint.id(), added.endpoint.group())
              + "give one its own group attribute, which overrides mq.consumer.group");
    }
  }

  void remove(MqListenerContainer container) {
    containers.remove(container.endpoint.id(), container);
  }

  /** Returns the container with this ID, so that you can pause, resume, stop or start it. */
  public MqListenerContainer getListenerContainer(String id) {
    MqListenerContainer container = containers.get(id);
    Assert.notNull(
        container,
        () -> "no listener has the ID '" + id + "': the registered IDs are " + containers.keySet());
    return container;
  }

  /** Returns all containers, sorted by ID. */
  public List<MqListenerContainer> getListenerContainers() {
    return List.copyOf(containers.values());
  }

  /** Calls the watcher for every current and future container. */
  public synchronized void forEachNowAndLater(Consumer<MqListenerContainer> watcher) {
    watchers.add(watcher);
    containers.values().forEach(watcher);
  }

  @Override
  public synchronized void start() {
    running = true;
    containers.values().stream()
        .filter(MqListenerContainer::isAutoStartup)
        .forEach(MqListenerContainer::start);
  }

  /** Stops all containers in parallel and waits for them. */
  @Override
  public void stop() {
    running = false;
    containers.values().forEach(container -> container.stop(() -> {}));
    containers.values().forEach(MqListenerContainer::stop);
  }

  @Override
  public void destroy() {
    stop();
  }

  @Override
  public boolean isRunning() {
    return running;
  }

  @Override
  public int getPhase() {
    return MqListenerContainer.PHASE;
  }
}
