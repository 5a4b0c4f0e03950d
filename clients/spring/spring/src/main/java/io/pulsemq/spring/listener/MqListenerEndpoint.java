package io.pulsemq.spring.listener;

import io.pulsemq.spring.Acknowledgment;
import java.util.List;
import org.springframework.util.Assert;

/** The topics, group and callback of a listener container. The topic pattern can be empty. */
public record MqListenerEndpoint(
    String id,
    String group,
    List<String> topics,
    String topicPattern,
    boolean queue,
    boolean batch,
    Listener listener) {
  /** Checks that the endpoint has a group and at least one topic or a pattern. */
  public MqListenerEndpoint {
    Assert.hasText(group, "no group is set: set the group attribute or mq.consumer.group");
    Assert.isTrue(
        !topics.isEmpty() || !topicPattern.isEmpty(), "no topic is set: set topic or topicPattern");
  }

  /** A callback that processes one delivery, or several for a batch endpoint. */
  @FunctionalInterface
  public interface Listener {
    /** Processes the deliveries. Any exception goes to the error handler. */
    void onDeliveries(List<? extends Delivery> deliveries, Acknowledgment acknowledgment)
        throws Exception;
  }
}
