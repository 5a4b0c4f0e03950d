package io.pulsemq.spring.listener;

import io.pulsemq.spring.Acknowledgment;
import java.util.List;
import org.springframework.util.Assert;

/** What a container listens to, and whom it calls. The pattern may be empty. */
public record MqListenerEndpoint(
    String id,
    String group,
    List<String> topics,
    String topicPattern,
    boolean queue,
    boolean batch,
    Listener listener) {
  /** Refuses an endpoint that could not listen. */
  public MqListenerEndpoint {
    Assert.hasText(group, "it has no group: set the attribute group, or mq.consumer.group");
    Assert.isTrue(
        !topics.isEmpty() || !topicPattern.isEmpty(), "it has neither topic nor topicPattern");
  }

  /** Processes one delivery, or several if the endpoint takes batches. */
  @FunctionalInterface
  public interface Listener {
    /** What it throws goes to the error handler. */
    void onDeliveries(List<? extends Delivery> deliveries, Acknowledgment acknowledgment)
        throws Exception;
  }
}
