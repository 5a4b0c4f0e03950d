package io.pulsemq.spring.listener;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.function.Consumer;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.context.SmartLifecycle;
import org.springframework.util.Assert;

/** The containers by their ids. It starts and stops them with the application. */
public class MqListenerRegistry implements SmartLifecycle, DisposableBean {
  private final Map<String, MqListenerContainer> containers = new ConcurrentSkipListMap<>();
  private final List<Consumer<MqListenerContainer>> watchers = new ArrayList<>();
  private volatile boolean running;

  /** Adds a container, and starts it if the application runs and it starts automatically. */
  public synchronized void register(MqListenerContainer container) {
    String id = container.getEndpoint().id();
    Assert.isNull(
        containers.putIfAbsent(id, container), "another listener has the id '" + id + "'");
    watchers.forEach(watcher -> watcher.accept(container));
    if (running && container.isAutoStartup()) {
      container.start();
    }
  }

  /** The container to pause, resume, stop or start. */
  public MqListenerContainer getListenerContainer(String id) {
    MqListenerContainer container = containers.get(id);
    Assert.notNull(
        container, () -> "no listener has the id '" + id + "': there are " + containers.keySet());
    return container;
  }

  /** All containers, in the order of their ids. */
  public List<MqListenerContainer> getListenerContainers() {
    return List.copyOf(containers.values());
  }

  /** Shows the watcher each container that is or will be registered. */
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

  /** Stops all side by side, and waits for them. */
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
