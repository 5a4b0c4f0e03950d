package io.pulsemq.spring.boot.portable;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.MqClient;
import io.pulsemq.spring.MqListener;
import io.pulsemq.spring.MqTemplate;
import io.pulsemq.spring.boot.MqConnectionDetails;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.testcontainers.service.connection.ServiceConnection;
import org.springframework.context.annotation.Bean;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.wait.strategy.Wait;
import org.testcontainers.images.builder.Transferable;

/**
 * Starts applications against the image on a real Docker engine. The class name keeps these tests
 * out of {@code mvn test}, and clients/check-containers runs them.
 */
class DockerIntegration {
  private static final String PASSWORD = "a-password-for-this-test-only";
  private static final Path SHIPPED = Path.of("../../../deploy/compose");

  @EnableAutoConfiguration
  static class Shop {
    final BlockingQueue<String> orders = new LinkedBlockingQueue<>();

    @MqListener(topic = "orders", group = "billing")
    void bill(String order) {
      orders.add(order);
    }
  }

  static class Open {
    @Bean
    @ServiceConnection(name = "pulsemq")
    GenericContainer<?> pulsemq() {
      return new GenericContainer<>("pulsemq")
          .withEnv("PULSEMQ_SECURITY_LOGIN", "none")
          .withExposedPorts(9090)
          .waitingFor(Wait.forLogMessage(".*\"ready\".*", 1));
    }
  }

  static class Secured {
    @Bean
    @ServiceConnection(name = "pulsemq")
    GenericContainer<?> pulsemq() {
      return new GenericContainer<>("pulsemq")
          .withCopyToContainer(Transferable.of("ops:" + PASSWORD), "/admin")
          .withEnv("PULSEMQ_SECURITY_ADMIN_FILE", "/admin")
          .withExposedPorts(9090)
          .waitingFor(Wait.forLogMessage(".*\"ready\".*", 1));
    }
  }

  @Test
  void serviceConnection() throws Exception {
    assertDelivers(new SpringApplicationBuilder(Shop.class, Open.class), 1);
  }

  @Test
  void serviceConnectionWithAuthentication() throws Exception {
    assertDelivers(
        new SpringApplicationBuilder(Shop.class, Secured.class)
            .properties("mq.security.username=ops", "mq.security.password=" + PASSWORD),
        1);
  }

  @Test
  void theComposeFileInTheReadme(@TempDir Path directory) throws Exception {
    String readme = Files.readString(Path.of("../README.md"));
    int start = readme.indexOf("services:\n");
    String yaml = readme.substring(start, readme.indexOf("```", start));
    assertComposeDelivers(Files.writeString(directory.resolve("compose.yaml"), yaml), 1);
  }

  @Test
  void theShippedBroker() throws Exception {
    assertComposeDelivers(SHIPPED.resolve("compose.yaml"), 1);
  }

  @Test
  void theShippedCluster() throws Exception {
    assertComposeDelivers(SHIPPED.resolve("cluster.yaml"), 3);
  }

  /** Uses a new project, so that it never removes a developer's own volumes. */
  private static void assertComposeDelivers(Path file, int nodes) throws Exception {
    String project = "--project-name=spring-" + UUID.randomUUID();
    try {
      assertDelivers(
          new SpringApplicationBuilder(Shop.class)
              .properties(
                  "spring.docker.compose.file=" + file,
                  "spring.docker.compose.arguments=" + project,
                  // make testcontainers has just built the image.
                  "spring.docker.compose.start.arguments=--no-build",
                  "spring.docker.compose.skip.in-tests=false",
                  // Spring Boot would keep the ports until the JVM exits.
                  "spring.docker.compose.lifecycle-management=start-only"),
          nodes);
    } finally {
      Process down =
          new ProcessBuilder("docker", "compose", project, "--file=" + file, "down", "--volumes")
              .redirectErrorStream(true)
              .start();
      down.getInputStream().transferTo(System.out);
      down.waitFor();
    }
  }

  private static void assertDelivers(SpringApplicationBuilder application, int nodes)
      throws InterruptedException {
    try (var context = application.run()) {
      var details = context.getBean(MqConnectionDetails.class);
      assertThat(details.isPortMapped()).as("the containers were discovered").isTrue();
      assertThat(details.getBootstrapServers()).hasSize(nodes);
      context.getBean(MqClient.class).admin().createTopic("orders", 6);
      Set<String> pending = new HashSet<>();
      for (int i = 0; i < 60; i++) {
        pending.add("order-" + i);
        context.getBean(MqTemplate.class).send("orders", "customer-" + i, "order-" + i).join();
      }
      while (!pending.isEmpty()) {
        assertThat(pending.remove(context.getBean(Shop.class).orders.take())).isTrue();
      }
    }
  }
}
