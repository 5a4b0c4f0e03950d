package io.pulsemq.spring.boot;

import io.pulsemq.MqClient;
import io.pulsemq.MqException;
import io.pulsemq.admin.Admin;
import io.pulsemq.admin.NewQueue;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.internal.Declarations;
import io.pulsemq.spring.MqAdmin;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.beans.factory.BeanCreationException;
import org.springframework.beans.factory.BeanCurrentlyInCreationException;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;

/**
 * Creates the declared topics early if a bean uses a missing topic during its own initialization.
 *
 * <p>The client can't simply depend on the declarations, because a class that declares a topic
 * often depends on the client.
 */
final class EarlyTopicCreator implements BeanPostProcessor, SmartInitializingSingleton {
  private static final Log LOG = LogFactory.getLog(MqAdmin.class);

  private final ListableBeanFactory beans;
  private final Thread startupThread = Thread.currentThread();
  private final List<Declarations> watched = new CopyOnWriteArrayList<>();
  private final Set<String> checked = new HashSet<>();
  private volatile boolean started;
  private boolean unreachable;

  EarlyTopicCreator(ListableBeanFactory beans) {
    this.beans = beans;
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    // A subclass is a mock or a proxy.
    if (!started && bean instanceof MqClient client && bean.getClass() == MqClient.class) {
      Declarations declarations = client.admin().declarations();
      declarations.setUseListener(topic -> beforeUse(client, topic));
      watched.add(declarations);
    }
    return bean;
  }

  /** Hands over to the {@link MqAdmin} bean, whose callback runs next. */
  @Override
  public void afterSingletonsInstantiated() {
    started = true;
    for (Declarations declarations : watched) {
      declarations.setUseListener(null);
      if (!declarations.pendingTopics().isEmpty()) {
        Set<String> declared = new HashSet<>();
        available(NewTopic.class).forEach(topic -> declared.add(topic.name()));
        available(NewQueue.class).forEach(queue -> declared.add(queue.topic().name()));
        declarations.pendingTopics().retainAll(declared);
      }
    }
  }

  private void beforeUse(MqClient client, String topic) {
    // Creating beans on another thread could deadlock with startup.
    if (Thread.currentThread() != startupThread
        || beans.getBeanProvider(MqClient.class).getIfUnique() != client
        || !checked.add(topic)
        || !hasDeclarations()) {
      return;
    }
    Admin admin = client.admin();
    if (unreachable) {
      admin.declarations().pendingTopics().add(topic);
      return;
    }
    try {
      if (!admin.knownTopics().contains(topic)) {
        new MqAdmin(admin, available(NewTopic.class), available(NewQueue.class), true).initialize();
      }
    } catch (MqException e) {
      if (e.retriable()) {
        unreachable = true; // Asking again would cost one timeout per topic.
        admin.declarations().pendingTopics().add(topic);
      } else {
        LOG.warn(e.getMessage() + "; topic '" + topic + "' may be missing");
      }
    }
  }

  private boolean hasDeclarations() {
    return beans.getBeanNamesForType(NewTopic.class).length > 0
        || beans.getBeanNamesForType(NewQueue.class).length > 0;
  }

  /** Returns the beans of a type, except those that depend on a bean that is being created. */
  private <T> List<T> available(Class<T> type) {
    List<T> found = new ArrayList<>();
    for (String name : beans.getBeanNamesForType(type)) {
      try {
        Object bean = beans.getBean(name);
        if (type.isInstance(bean)) { // A @Bean method can return null.
          found.add(type.cast(bean));
        }
      } catch (BeanCreationException e) {
        if (!e.contains(BeanCurrentlyInCreationException.class)) {
          throw e;
        }
        LOG.warn(
            "bean '"
                + name
                + "' cannot be declared yet, because it depends on a bean that already uses a"
                + " topic: make its @Bean method static");
      }
    }
    return found;
  }
}
