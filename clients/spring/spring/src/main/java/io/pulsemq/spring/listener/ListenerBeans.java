package io.pulsemq.spring.listener;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.BeansException;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;

/** Ties containers to the lifetime of their beans, including refresh-scoped ones. */
final class ListenerBeans {
  private final ConfigurableBeanFactory beans;
  private final Map<Object, Instance> live = Collections.synchronizedMap(new IdentityHashMap<>());
  private final Set<String> defaultIds = ConcurrentHashMap.newKeySet();

  /** The latest instance of each refresh-scoped bean, even if it has been destroyed. */
  private final Map<String, Instance> refreshable = new ConcurrentHashMap<>();

  ListenerBeans(ConfigurableBeanFactory beans) {
    this.beans = beans;
  }

  Instance created(Object bean, String name) {
    Instance previous = refreshable.get(name);
    if (previous != null) {
      // During a refresh, another thread can create the new bean before the old one is destroyed.
      previous.destroy();
    }
    var instance = new Instance(previous == null ? new ConcurrentHashMap<>() : previous.states);
    live.put(unwrap(bean), instance);
    if (beans instanceof ConfigurableListableBeanFactory listable
        && listable.containsBeanDefinition(name)
        && "refresh".equals(beans.getMergedBeanDefinition(name).getScope())) {
      refreshable.put(name, instance);
    }
    return instance;
  }

  boolean contains(Object bean) {
    return live.containsKey(unwrap(bean));
  }

  void destroyed(Object bean) {
    Instance instance = live.remove(unwrap(bean));
    if (instance != null) {
      instance.destroy();
    }
  }

  /** The scope recreates a bean only when it is next used, and a listener may have no callers. */
  void recreateRefreshed() {
    BeansException failure = null;
    for (String name : refreshable.keySet()) {
      try {
        beans.getBean(name);
      } catch (BeansException e) {
        MqListenerContainer.LOG.error(name + " cannot listen until a refresh succeeds", e);
        failure = e;
      }
    }
    if (failure != null) {
      throw failure;
    }
  }

  /** Spring initializes a bean's proxy, but destroys its target. */
  private static Object unwrap(Object bean) {
    Object target = AopProxyUtils.getSingletonTarget(bean);
    return target == null ? bean : unwrap(target);
  }

  /** What the application did to a container through the registry. A refresh preserves it. */
  private record State(boolean paused, boolean running, boolean overridesAutoStartup) {}

  /** The containers of one bean instance. */
  final class Instance {
    private final Map<String, State> states;
    private final Map<MqListenerContainer, MqListenerRegistry> containers = new HashMap<>();
    private final List<String> ids = new ArrayList<>();
    private boolean destroyed;

    private Instance(Map<String, State> states) {
      this.states = states;
    }

    synchronized String defaultId(String name) {
      String id = name;
      for (int n = 2; !defaultIds.add(id); n++) {
        id = name + "-" + n;
      }
      ids.add(id);
      return id;
    }

    synchronized void register(MqListenerContainer container, MqListenerRegistry registry) {
      if (destroyed) {
        return;
      }
      State state = states.remove(container.endpoint.id());
      if (state != null && state.paused) {
        container.pause();
      }
      boolean start =
          state != null && state.overridesAutoStartup ? state.running : container.isAutoStartup();
      containers.put(container, registry);
      try {
        if (start == container.isAutoStartup()) {
          // Applications can override this method.
          registry.register(container);
        } else {
          registry.register(container, start);
        }
      } catch (RuntimeException e) {
        containers.remove(container).remove(container);
        throw e;
      }
    }

    synchronized boolean isDestroyed() {
      return destroyed;
    }

    /** Waits for running calls, without a lock, and removes the containers from the registry. */
    void destroy() {
      beginStop();
      containers.keySet().forEach(MqListenerContainer::stop);
      containers.forEach((container, registry) -> registry.remove(container));
      synchronized (this) {
        ids.forEach(defaultIds::remove);
        ids.clear();
      }
    }

    private synchronized void beginStop() {
      if (destroyed) {
        return;
      }
      destroyed = true;
      containers.forEach(
          (container, registry) -> {
            boolean running = container.isRunning();
            boolean overrides =
                registry.isRunning()
                    && (running || container.getFailure().isEmpty())
                    && running != container.isAutoStartup();
            states.put(
                container.endpoint.id(), new State(container.isPaused(), running, overrides));
            container.stop(() -> {});
          });
    }
  }
}
