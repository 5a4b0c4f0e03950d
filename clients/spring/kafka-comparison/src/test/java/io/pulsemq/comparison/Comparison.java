package io.pulsemq.comparison;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.spring.MqListener;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.Function;
import org.junit.jupiter.api.AfterEach;
import org.springframework.kafka.annotation.KafkaListener;

/**
 * Runs each scenario with both libraries. A listener method has the annotations of both, and each
 * application recognizes only its own.
 */
abstract class Comparison {
  static final Library SPRING_KAFKA = new SpringKafka();
  static final Library STARTER = new Starter();

  private boolean compared;

  /** A listener on the run's topic, in the run's group. */
  @KafkaListener(topics = "${t}", groupId = "${t}")
  @MqListener(topic = "${t}", group = "${t}")
  @Retention(RetentionPolicy.RUNTIME)
  @interface Listener {}

  /** Returns a bean whose listener calls the action. */
  static Object listener(Consumer<String> action) {
    return new Object() {
      @Listener
      void on(String text) {
        action.accept(text);
      }
    };
  }

  /** Checks that both libraries give the expected result. */
  void same(Object expected, Function<Run, Object> scenario) {
    compare(expected, expected, scenario);
  }

  /** Checks each library's result. The guide must describe any difference. */
  void compare(Object withKafka, Object withStarter, Function<Run, Object> scenario) {
    assertThat(results(scenario))
        .as("the results with spring-kafka and with the starter")
        .isEqualTo(List.of(withKafka, withStarter));
  }

  List<Object> results(Function<Run, Object> scenario) {
    compared = true;
    List<Object> results = new ArrayList<>();
    for (Library library : List.of(SPRING_KAFKA, STARTER)) {
      try (var run = new Run(library)) {
        results.add(scenario.apply(run));
      }
    }
    return results;
  }

  @AfterEach
  void requireComparison() {
    assertThat(compared).as("the test ran both libraries").isTrue();
  }
}
