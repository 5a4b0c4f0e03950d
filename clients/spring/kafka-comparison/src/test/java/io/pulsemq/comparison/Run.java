package io.pulsemq.comparison;

import static org.awaitility.Awaitility.await;

import io.micrometer.observation.ObservationRegistry;
import io.pulsemq.Position;
import io.pulsemq.admin.Admin;
import io.pulsemq.producer.ProducerRecord;
import jakarta.validation.Validation;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Stream;
import org.springframework.boot.test.util.TestPropertyValues;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.validation.Validator;
import org.springframework.validation.beanvalidation.SpringValidatorAdapter;

/**
 * One run of a scenario with one library. The placeholder {@code ${t}} names its group and its
 * topic, which has two partitions.
 */
final class Run implements AutoCloseable {
  private static final Map<Library, AnnotationConfigApplicationContext> SHARED = new HashMap<>();
  private static final Validator VALIDATOR =
      new SpringValidatorAdapter(Validation.buildDefaultValidatorFactory().getValidator());

  final Library library;
  final String topic = UUID.randomUUID().toString();
  final Admin admin = Broker.CLIENT.admin();
  final List<Object> seen = new CopyOnWriteArrayList<>();
  AnnotationConfigApplicationContext context;

  Run(Library library) {
    this.library = library;
    admin.createTopic(topic, 2);
  }

  /** Adds a bean to the library's shared application, which has the default properties. */
  void listen(Object bean) {
    if (!SHARED.containsKey(library)) {
      start(new Object());
      SHARED.put(library, context);
    }
    context = SHARED.get(library);
    TestPropertyValues.of("t=" + topic).applyTo(context);
    context.getBeanFactory().initializeBean(bean, topic);
  }

  /** Starts a new application. Properties get the library's prefix unless they have a prefix. */
  void start(Object bean, String... properties) {
    context = new AnnotationConfigApplicationContext();
    library.configure(context);
    TestPropertyValues.of(Stream.of(properties).map(this::qualify))
        .and("t=" + topic)
        .applyTo(context);
    context.registerBean(Validator.class, () -> VALIDATOR);
    context.registerBean(ObservationRegistry.class, ObservationRegistry::create);
    context.registerBean(Observations.class);
    context.registerBean("bean", Object.class, () -> bean);
    context.refresh();
  }

  private String qualify(String property) {
    return property.matches("(spring|mq)\\..*") ? property : library.prefix() + property;
  }

  /** Stores values in partition 0, with the key "k". */
  void send(String... values) {
    for (String value : values) {
      Broker.PRODUCER.sendAndWait(ProducerRecord.of(topic, value).withKey("k").withPartition(0));
    }
  }

  /** Waits until the listener has seen at least this many values, and returns all of them. */
  List<Object> awaitSeen(int count) {
    eventually(() -> seen.size() >= count);
    return List.copyOf(seen);
  }

  void stop() {
    library.stop(context);
  }

  /** Returns the number of messages that the group has committed. */
  int committed() {
    return admin.groupOffsets(topic).stream().mapToInt(each -> (int) each.committed()).sum();
  }

  /** Waits for two consumers, and counts the threads that then report a message. */
  long countThreads() {
    eventually(() -> admin.groups().contains(topic));
    eventually(
        () -> {
          var group = admin.describeGroup(topic);
          return group.members().size() == 2 && !group.rebalancing();
        });
    for (int partition = 0; partition < 2; partition++) {
      Broker.PRODUCER.sendAndWait(ProducerRecord.of(topic, "\"a\"").withPartition(partition));
    }
    return awaitSeen(2).stream().distinct().count();
  }

  /** Returns a topic's messages as KEY=VALUE, followed by the header "h" if there is one. */
  List<String> read(String name) {
    long count =
        admin.partitions(name).stream().mapToLong(p -> admin.offset(p, Position.LATEST)).sum();
    try (var consumer = Broker.CLIENT.consumer(name, Position.EARLIEST)) {
      return Stream.generate(consumer.iterator()::next)
          .limit(count)
          .map(r -> r.keyText() + "=" + r.text() + r.header("h").map(" h:"::concat).orElse(""))
          .toList();
    }
  }

  static void eventually(Callable<Boolean> condition) {
    await()
        .pollInSameThread()
        .pollInterval(Duration.ofMillis(20))
        .atMost(Broker.PATIENCE)
        .until(condition);
  }

  @Override
  public void close() {
    if (SHARED.containsValue(context)) {
      stop();
    } else if (context != null) {
      context.close();
    }
  }
}
