package io.pulsemq.spring.boot;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.micrometer.core.instrument.binder.MeterBinder;
import io.pulsemq.MqClient;
import io.pulsemq.admin.Admin;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.consumer.RebalanceListener;
import io.pulsemq.producer.Producer;
import io.pulsemq.spring.MqListener;
import io.pulsemq.spring.MqTemplate;
import io.pulsemq.spring.listener.MqListenerRegistry;
import io.pulsemq.spring.observation.MqMetrics;
import io.pulsemq.test.TestBroker;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.boot.health.contributor.Status;
import org.springframework.boot.test.context.FilteredClassLoader;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Import;
import org.springframework.context.aot.AbstractAotProcessor;
import org.springframework.context.aot.ContextAotProcessor;
import org.springframework.context.support.GenericApplicationContext;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

@ExtendWith(OutputCaptureExtension.class)
class MqAutoConfigurationTest {
  @AutoClose private static final TestBroker BROKER = TestBroker.start();

  private final String topic = UUID.randomUUID().toString();
  private final ApplicationContextRunner runner =
      new ApplicationContextRunner()
          .withConfiguration(AutoConfigurations.of(MqAutoConfiguration.class))
          .withPropertyValues(
              "mq.bootstrap-servers=" + BROKER.address(),
              "mq.connect-timeout=1m",
              "mq.consumer.group=" + topic,
              "t=" + topic);

  record Order(String id) {}

  static class Orders {
    final BlockingQueue<Order> seen = new LinkedBlockingQueue<>();
    volatile String thread;

    @MqListener(topic = "${t}", id = "orders")
    void process(Order order) {
      thread = Thread.currentThread().toString();
      seen.add(order);
    }
  }

  @ImportAutoConfiguration(MqAutoConfiguration.class)
  @Import(Orders.class)
  static class Application {}

  private ConfigurableApplicationContext boot(String... arguments) {
    return new SpringApplicationBuilder(Application.class)
        .properties(
            "mq.bootstrap-servers=" + BROKER.address(),
            "mq.connect-timeout=1m",
            "mq.consumer.group=" + topic,
            "t=" + topic)
        .run(arguments);
  }

  @Test
  void yamlIsEnoughAlsoWithLazyBeans(@TempDir Path folder, CapturedOutput log) throws Exception {
    String yaml =
        """
        mq:
          bootstrap-servers:
            - %s
          producer:
            batch-size: 1000
          consumer:
            group: payment-service
          security:
            enabled: false
        """;
    Path file =
        Files.writeString(folder.resolve("application.yaml"), yaml.formatted(BROKER.address()));
    try (var context =
        boot(
            "--spring.config.location=" + file.toUri(), "--spring.main.lazy-initialization=true")) {
      assertThat(log)
          .contains(
              "UNKNOWN_TOPIC: ",
              "; cannot look up topic '" + topic + "'; listener 'orders' cannot read its topic");
      Admin admin = context.getBean(MqClient.class).admin();
      admin.createTopic(topic, 1);
      context.getBean(MqTemplate.class).send(topic, new Order("a"));
      assertThat(context.getBean(Orders.class).seen.take()).isEqualTo(new Order("a"));
      assertThat(admin.describeGroup("payment-service").members()).hasSize(1);
    }
  }

  @ParameterizedTest
  @CsvSource({
    "mq.producer.batchsiz=1, mq.producer.batchsiz, unbound",
    "mq.bootstrap-server=a, mq.bootstrap-server, unbound",
    "mq.ssl.bundel=a, mq.ssl.bundel, unbound",
    "mq.producer.batch-size=0, mq.producer.batch-size, batchRecords is 0: must be between 1",
    "mq.producer.compression=rar, mq.producer.compression, ZSTD",
    "mq.consumer.session-timeout=1ms, mq.consumer.session-timeout, must be between",
    "mq.listener.retry.max-attempts=0, mq.listener.retry, must be at least 1",
    "mq.listener.shutdown-timeout=-1s, mq.listener.shutdown-timeout, negative",
    "mq.consumer.prefetch=0, mq.consumer.prefetch, must be between",
    "mq.bootstrap-servers=http://a, mq.bootstrap-servers, mq://host:port",
    "mq.security.username=me, mq.security.username, password",
    "mq.security.enabled=true, the TLS handshake with, mq.security.enabled",
    "mq.listener.missing-topics-fatal=true, UNKNOWN_TOPIC, NewTopic"
  })
  void aFailedStartNamesTheCause(String property, String what, String why, CapturedOutput log) {
    assertThatThrownBy(() -> boot("--" + property).close());
    assertThat(report(log)).contains(what, why);
  }

  @Test
  void anApplicationCanHaveItsOwnPropertiesUnderMq() {
    runner
        .withPropertyValues("mq.topics.orders=orders", "mq.url=a", "mq.queues[0]=b")
        .run(context -> assertThat(context).hasSingleBean(MqTemplate.class));
  }

  @Test
  void listenersFollowSpringsVirtualThreadSetting() {
    runner
        .withBean(Orders.class)
        .withBean(NewTopic.class, () -> new NewTopic(topic, 1))
        .withPropertyValues("spring.threads.virtual.enabled=true", "mq.listener.concurrency=8")
        .run(
            context -> {
              context.getBean(MqTemplate.class).send(topic, new Order("a"));
              context.getBean(Orders.class).seen.take();
              assertThat(context.getBean(Orders.class).thread).startsWith("VirtualThread");
            });
  }

  private static String report(CapturedOutput log) {
    assertThat(log).contains("APPLICATION FAILED TO START");
    return log.getAll().substring(log.getAll().lastIndexOf("APPLICATION FAILED TO START"));
  }

  @Test
  void anUnreachableBrokerIsNamed(CapturedOutput log) throws IOException {
    try (Socket nobody = new Socket()) {
      nobody.bind(new InetSocketAddress("127.0.0.1", 0));
      String address = "127.0.0.1:" + nobody.getLocalPort();
      assertThatThrownBy(() -> boot("--mq.bootstrap-servers=" + address));
      assertThat(report(log)).contains("connection refused at " + address, "mq.bootstrap-servers");

      try (var context = boot("--mq.bootstrap-servers=" + address, "--mq.fail-fast=false")) {
        Health health = context.getBean(MqHealthIndicator.class).health();
        assertThat(health.getStatus()).isEqualTo(Status.DOWN);
        assertThat(health.toString()).contains(address);
      }
    }
  }

  @Test
  void healthFollowsTheListeners() {
    runner
        .withBean(Orders.class)
        .withBean(NewTopic.class, () -> new NewTopic(topic, 1))
        .withPropertyValues("mq.listener.auto-startup=false")
        .run(
            context -> {
              MqHealthIndicator indicator = context.getBean(MqHealthIndicator.class);
              assertThat(indicator.health().toString())
                  .contains("UP", "brokers=1", "orders=stopped");
              context.getBean(MqTemplate.class).send(topic, "job");
              context.getBean(MqClient.class).queueConsumer(topic, topic).iterator().next().ack();
              context.getBean(MqListenerRegistry.class).getListenerContainer("orders").start();
              await()
                  .atMost(Duration.ofMinutes(2))
                  .untilAsserted(
                      () ->
                          assertThat(indicator.health().toString())
                              .contains("DOWN", "GROUP_KIND_MISMATCH"));
            });
  }

  @Test
  void optionalLibrariesMayBeAbsent() {
    runner.run(
        context -> assertThat(context).hasSingleBean(MqMetrics.class).hasBean("mqHealthIndicator"));
    runner
        .withPropertyValues("management.health.mq.enabled=false")
        .run(context -> assertThat(context).doesNotHaveBean("mqHealthIndicator"));
    runner
        .withClassLoader(new FilteredClassLoader(MeterBinder.class, HealthIndicator.class))
        .run(
            context ->
                assertThat(context)
                    .hasSingleBean(MqTemplate.class)
                    .doesNotHaveBean("mqMetrics")
                    .doesNotHaveBean("mqHealthIndicator"));
    runner
        .withClassLoader(new FilteredClassLoader(MqTemplate.class))
        .run(context -> assertThat(context).doesNotHaveBean(MqClient.class));
  }

  @Test
  void applicationBeansOverrideProperties() {
    var lastPartition =
        new MqCustomizer() {
          @Override
          public void customize(Producer.Builder producer) {
            producer.partitioner((key, partitions) -> partitions - 1);
          }
        };
    runner
        .withPropertyValues("mq.bootstrap-servers=not an address")
        .withBean(MqConnectionDetails.class, () -> () -> List.of(BROKER.address()))
        .withBean(MqCustomizer.class, () -> lastPartition)
        .withBean(NewTopic.class, () -> new NewTopic(topic, 3))
        .run(
            context ->
                assertThat(
                        context
                            .getBean(MqTemplate.class)
                            .send(topic, "a", "value")
                            .join()
                            .partition()
                            .number())
                    .isEqualTo(2));
  }

  @Test
  void twoRebalanceListenersAreRejectedRatherThanIgnored() {
    runner
        .withBean("first", RebalanceListener.class, () -> new RebalanceListener() {})
        .withBean("second", RebalanceListener.class, () -> new RebalanceListener() {})
        .run(context -> assertThat(context).getFailure().hasMessageContaining("first,second"));
  }

  @Test
  void aheadOfTimeProcessingGivesNativeHints(@TempDir Path folder) {
    var settings =
        AbstractAotProcessor.Settings.builder()
            .sourceOutput(folder)
            .resourceOutput(folder)
            .classOutput(folder)
            .groupId("g")
            .artifactId("a")
            .build();
    new ContextAotProcessor(Application.class, settings) {
      @Override
      protected GenericApplicationContext prepareApplicationContext(Class<?> application) {
        var context = new AnnotationConfigApplicationContext();
        context.register(application);
        return context;
      }
    }.process();
    Path file = folder.resolve("META-INF/native-image/g/a/reachability-metadata.json");
    Map<String, String> hints = new HashMap<>();
    for (JsonNode hint : JsonMapper.shared().readTree(file).get("reflection")) {
      hints.put(hint.path("type").asString(""), hint.path("methods").toString());
    }
    assertThat(hints.get(Orders.class.getName())).contains("process");
    assertThat(hints)
        .containsKeys(Order.class.getName(), MqProperties.Listener.Retry.class.getName());
  }

  @Test
  void everyPropertyHasMetadataAndIsInTheReference() throws IOException {
    String reference = Files.readString(Path.of("../reference.md"));
    JsonNode metadata =
        JsonMapper.shared()
            .readTree(Path.of("target/classes/META-INF/spring-configuration-metadata.json"));
    assertThat(metadata.get("properties").valueStream())
        .hasSizeGreaterThan(30)
        .allSatisfy(
            property -> {
              assertThat(property.has("description")).isTrue();
              assertThat(reference).contains("`" + property.get("name").asString() + "`");
            });
  }
}
