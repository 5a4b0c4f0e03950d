package io.pulsemq.spring.listener;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.Deadline;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.reply.ReplyAddress;
import io.pulsemq.spring.Acknowledgment;
import io.pulsemq.spring.MqTemplate;
import java.util.List;

/**
 * A listener with {@code @SendTo}. It returns only when the result is stored, so the message is
 * never acknowledged before that.
 */
record SendToListener(
    ListenerMethod method, List<String> topics, MqTemplate template, ListenerResults results)
    implements MqListenerEndpoint.Listener {
  SendToListener(ListenerMethod method, List<String> topics, MqTemplate template) {
    this(method, topics, template, new ListenerResults(method.getReturnType(), topics, template));
  }

  @Override
  public void onDeliveries(List<? extends Delivery> deliveries, Acknowledgment acknowledgment)
      throws Exception {
    if (ReplyAddress.isRequest(deliveries.get(0).record())) {
      reply(deliveries, acknowledgment);
      return;
    }
    Object result = method.call(deliveries, acknowledgment, false);
    sendAndWait(results.toRecords(result, deliveries.get(0).record()));
  }

  private void reply(List<? extends Delivery> deliveries, Acknowledgment acknowledgment)
      throws InterruptedException {
    ConsumerRecord request = deliveries.get(0).record();
    ReplyAddress address;
    try {
      address = ReplyAddress.of(request, topics);
    } catch (IllegalArgumentException e) {
      acknowledgment.reject(e.getMessage());
      return;
    }
    if (address.isExpired()) {
      return;
    }
    ProducerRecord reply;
    try {
      Object result = method.call(deliveries, acknowledgment, false);
      reply = address.reply(template.toRecord(address.topic(), result));
    } catch (InterruptedException e) {
      throw e;
    } catch (Exception e) {
      MqListenerContainer.LOG.warn("replying to " + request + " with an error", e);
      reply = address.error(e);
    }
    address.send(reply, record -> sendAndWait(List.of(record)));
  }

  private void sendAndWait(List<ProducerRecord> records) {
    // A restored interrupt flag would fail the wait, and the work would be repeated.
    Thread.interrupted();
    var sends = records.stream().map(template::send).toList();
    // One failure retries the listener, so a later flush must not report the others as lost.
    sends.forEach(send -> send.exceptionally(failure -> null));
    sends.forEach(Deadline.never()::await);
  }
}
