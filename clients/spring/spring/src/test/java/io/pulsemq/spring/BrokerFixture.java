package io.pulsemq.spring;

import static org.awaitility.Awaitility.await;

import io.pulsemq.Handler;
import io.pulsemq.MqClient;
import io.pulsemq.Position;
import io.pulsemq.admin.GroupOffset;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.spring.convert.JsonMqMessageConverter;
import io.pulsemq.spring.convert.MqMessageConverter;
import io.pulsemq.spring.listener.ContainerProperties;
import io.pulsemq.spring.listener.MqListenerContainer;
import io.pulsemq.spring.listener.MqListenerContainerFactory;
import io.pulsemq.spring.listener.MqListenerRegistry;
import io.pulsemq.test.TestBroker;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.springframework.boot.test.util.TestPropertyValues;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import tools.jackson.databind.json.JsonMapper;

/**
 * Plain Spring against a real broker. Each test has a topic and a group that are named {@code
 * ${t}}.
 */
abstract class BrokerFixture {
  static final Duration PATIENCE = Duration.ofMinutes(2);
  static final TestBroker BROKER = TestBroker.start();

  final String topic = UUID.randomUUID().toString();
  final MqClient client = MqClient.builder(address()).connectTimeout(PATIENCE).connect();
  final MqMessageConverter converter = new JsonMqMessageConverter(JsonMapper.shared());
  final MqTemplate template = new MqTemplate(client.newProducer().build(), converter);
  final MqListenerContainerFactory factory = new MqListenerContainerFactory(client, converter);
  final ContainerProperties properties = factory.getContainerProperties();
  final AnnotationConfigApplicationContext context = new AnnotationConfigApplicationContext();
  final BlockingQueue<Object> seen = new LinkedBlockingQueue<>();

  record Order(String id, int count) {}

  @EnableMq
  static class Enabled {}

  /** Returns the address of the tests' broker. It is called before a subclass is initialized. */
  String address() {
    return BROKER.address();
  }

  @BeforeEach
  void createTopics() {
    var topics =
        List.of(
            new NewTopic(topic, 1)
                .with("dead.letter.topic", topic + ".dead")
                .with("queue.max.deliveries", "5"),
            new NewTopic(topic + ".dead", 1));
    new MqAdmin(client.admin(), topics, true).initialize();
    properties.setGroup(topic);
  }

  @AfterEach
  void close() {
    context.close();
    client.close();
  }

  /** Starts an application with one bean, whose listener is its method {@code on}. */
  MqListenerContainer listen(Object bean) {
    context.registerBean("bean", Object.class, () -> bean);
    return start().getListenerContainer("bean.on");
  }

  /** Starts an application with these components. */
  MqListenerRegistry start(Class<?>... components) {
    TestPropertyValues.of("t=" + topic).applyTo(context);
    context.register(Enabled.class);
    context.registerBean(
        MqListenerContainerFactory.DEFAULT_BEAN_NAME,
        MqListenerContainerFactory.class,
        () -> factory);
    Stream.of(components).forEach(context::register);
    context.refresh();
    return context.getBean(MqListenerRegistry.class);
  }

  /** Starts a listener for the texts of records, in either kind of group. */
  MqListenerContainer listen(boolean queue, Handler<String> handler) {
    return listen(
        queue
            ? new Object() {
              @MqListener(topic = "${t}", queue = true)
              void on(String text) throws Exception {
                handler.handle(text);
              }
            }
            : new Object() {
              @MqListener(topic = "${t}")
              void on(String text) throws Exception {
                handler.handle(text);
              }
            });
  }

  void send(Object... payloads) {
    Stream.of(payloads).forEach(payload -> template.send(topic, payload));
    template.flush();
  }

  List<Object> take(int count) {
    eventually(() -> seen.size() >= count);
    return Stream.generate(seen::remove).limit(count).toList();
  }

  long committed() {
    return client.admin().groupOffsets(topic).stream().mapToLong(GroupOffset::committed).sum();
  }

  ConsumerRecord deadLetter() {
    return client.consumer(topic + ".dead", Position.EARLIEST).iterator().next();
  }

  static void eventually(Callable<Boolean> condition) {
    await().pollInterval(Duration.ofMillis(10)).atMost(PATIENCE).until(condition);
  }
}
