package io.pulsemq.spring.boot.portable;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.MqClient;
import io.pulsemq.admin.NewQueue;
import io.pulsemq.spring.MqTemplate;
import io.pulsemq.spring.boot.MqContainerConnectionDetails;
import io.pulsemq.test.TestBroker;
import java.io.IOException;
import java.lang.reflect.Proxy;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.BeanUtils;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.autoconfigure.service.connection.ConnectionDetailsFactories;
import org.springframework.boot.docker.compose.core.ConnectionPorts;
import org.springframework.boot.docker.compose.core.ImageReference;
import org.springframework.boot.docker.compose.core.RunningService;
import org.springframework.boot.docker.compose.service.connection.DockerComposeConnectionSource;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.boot.testcontainers.service.connection.ServiceConnection;
import org.springframework.boot.testcontainers.service.connection.ServiceConnectionAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.core.env.Environment;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.util.Assert;
import org.testcontainers.containers.Container;

/** Runs Spring Boot's discovery on fake containers, whose port leads to a real broker. */
class ServiceConnectionTest extends BootFixture {
  private static final String PASSWORD = "a-password-for-this-test-only";
  @AutoClose private static PortForwarder published;
  @AutoClose private static PortForwarder advertised;
  @AutoClose private static TestBroker broker;

  @BeforeAll
  static void startBroker(@TempDir Path directory) throws IOException {
    published = new PortForwarder();
    advertised = new PortForwarder();
    Path admin = Files.writeString(directory.resolve("admin"), "ops:" + PASSWORD);
    broker =
        TestBroker.start(
            "security.login=required",
            "security.admin-file=" + admin,
            "network.advertised-port=" + advertised.port());
    published.forwardTo(broker);
    advertised.forwardTo(BROKER); // On the host, the container's port belongs to something else.
  }

  static class Containers {
    @Bean
    @ServiceConnection(name = "pulsemq")
    Container<?> pulsemq() {
      return fake(
          Container.class,
          Map.of(
              "getHost", "127.0.0.1",
              "getEnvMap", Map.of(),
              "getMappedPort[9090]", published.port()));
    }
  }

  /** Returns an object that responds to the listed calls, and throws for any other. */
  private static <T> T fake(Class<T> type, Map<String, ?> results) {
    return type.cast(
        Proxy.newProxyInstance(
            type.getClassLoader(),
            new Class<?>[] {type},
            (proxy, method, arguments) -> {
              if (method.getDeclaringClass() == Object.class) {
                return method.invoke(results, arguments);
              }
              String call = method.getName() + (arguments == null ? "" : List.of(arguments));
              Assert.state(results.containsKey(call), call);
              return results.get(call);
            }));
  }

  private static MqContainerConnectionDetails compose(
      String image, Map<String, String> env, Map<String, Integer> ports) throws Exception {
    RunningService service =
        fake(
            RunningService.class,
            Map.of(
                "image", ImageReference.of(image),
                "labels", Map.of(),
                "host", "127.0.0.1",
                "env", env,
                "ports", fake(ConnectionPorts.class, ports)));
    var constructor =
        DockerComposeConnectionSource.class.getDeclaredConstructor(
            RunningService.class, Environment.class);
    var source = BeanUtils.instantiateClass(constructor, service, new StandardEnvironment());
    return (MqContainerConnectionDetails)
        new ConnectionDetailsFactories(Containers.class.getClassLoader())
            .getConnectionDetails(source, false)
            .get(MqContainerConnectionDetails.class);
  }

  private static void assertUsesPublishedPort(ApplicationContextRunner application, String queue) {
    int before = published.connections.get();
    application
        .withPropertyValues("mq.security.username=ops", "mq.security.password=" + PASSWORD)
        .withBean(NewQueue.class, () -> new NewQueue(queue, queue))
        .run(
            context -> {
              context.getBean(MqTemplate.class).send(queue, "job");
              var worker = context.getBean(MqClient.class).queueConsumer(queue, queue);
              worker.iterator().next().ack().join();
            });
    assertThat(published.connections).hasValueGreaterThan(before);
    assertThat(advertised.connections).hasValue(0);
  }

  @Test
  void aServiceConnectionUsesTheMappedPortAndTheConfiguredUser() {
    var application =
        runner
            .withConfiguration(AutoConfigurations.of(ServiceConnectionAutoConfiguration.class))
            .withUserConfiguration(Containers.class);
    assertUsesPublishedPort(application, "testcontainers");
    application.run(c -> assertThat(c).getFailure().hasMessageContaining("UNAUTHENTICATED"));
  }

  @Test
  void composeServicesAreFoundByImage() throws Exception {
    var ports = Map.of("get[9090]", published.port());
    var details = compose("pulsemq:latest", Map.of(), ports);
    assertUsesPublishedPort(
        runner
            .withBean("first", MqContainerConnectionDetails.class, () -> details)
            .withBean("second", MqContainerConnectionDetails.class, () -> details),
        "compose");
    assertThat(compose("registry.example/pulsemq/pulsemq:1", Map.of(), ports)).isEqualTo(details);
    assertThat(compose("prometheus", Map.of(), ports)).isNull();
    assertThat(compose("pulsemq", Map.of(), Map.of())).isNull();
  }

  @Test
  void theShippedComposeFileIsReachedThroughItsLocalListener() throws Exception {
    Map<String, String> env =
        Pattern.compile("(PULSEMQ_\\w+): (.+)")
            .matcher(Files.readString(Path.of("../../../deploy/compose/compose.yaml")))
            .results()
            .collect(Collectors.toMap(line -> line.group(1), line -> line.group(2)));
    var ports = Map.of("get[9190]", 1, "get[9192]", 2, "get[9090]", 3);
    assertThat(compose("pulsemq", env, ports).getAddress()).isEqualTo("127.0.0.1:1");
  }
}
