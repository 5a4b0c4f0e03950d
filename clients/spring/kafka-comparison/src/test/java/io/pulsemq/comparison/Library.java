package io.pulsemq.comparison;

import org.springframework.context.ApplicationContext;
import org.springframework.context.Lifecycle;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;

/** The operations that are spelled differently in spring-kafka and in the starter. */
interface Library {
  /** Returns the prefix of the library's properties. */
  String prefix();

  String keyHeader();

  String topicHeader();

  /**
   * Adds the library's auto-configuration, and a container factory named "custom" that reads JSON
   * with two threads.
   */
  void configure(AnnotationConfigApplicationContext context);

  Lifecycle container(ApplicationContext context, String id);

  /** Stops all listeners, and waits until their results are stored. */
  void stop(ApplicationContext context);

  /** Sends a message with the template, and returns its partition. */
  int send(ApplicationContext context, String topic, String key);

  void sendDefault(ApplicationContext context, String value);
}
