package io.pulsemq.spring.boot;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.PayloadConverter;
import io.pulsemq.serialization.Serializer;
import io.pulsemq.spring.convert.MqMessageConverter;
import io.pulsemq.spring.convert.SerializerMqMessageConverter;
import java.lang.reflect.Type;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArraySet;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;
import org.springframework.util.ClassUtils;

/**
 * Makes transactions use the converter bean, and also requests whose responder is known to use it.
 * The client's other typed methods only share its serializer, because their stored messages and
 * their peers don't use a custom converter.
 */
final class ConverterSerializer implements PayloadConverter {
  static final SerializerMqMessageConverter PLAIN_JSON =
      new SerializerMqMessageConverter(Serializer.json());

  private final Supplier<MqMessageConverter> converter;
  private final Set<Listener> responders = new CopyOnWriteArraySet<>();

  private record Listener(String topic, Class<?> takes, Class<?> returns) {
    boolean matches(String requestTopic, @Nullable Object payload, Class<?> replyType) {
      return topic.equals(requestTopic)
          && ClassUtils.isAssignableValue(takes, payload)
          && ClassUtils.isAssignable(replyType, returns);
    }
  }

  ConverterSerializer(Supplier<MqMessageConverter> converter) {
    this.converter = converter;
  }

  @Override
  public byte[] convert(Object payload) {
    return converter.get().toBytes(payload);
  }

  @Override
  public void addResponder(String topic, Class<?> requestType, Class<?> replyType, Object used) {
    if (used == converter.get()) {
      responders.add(new Listener(topic, requestType, replyType));
    }
  }

  @Override
  public boolean convertsRequest(String topic, @Nullable Object payload, Class<?> replyType) {
    return converter.get().convertsRequestsTo(topic)
        || responders.stream().anyMatch(listener -> listener.matches(topic, payload, replyType));
  }

  @Override
  public @Nullable Object read(ConsumerRecord reply, Class<?> type) {
    return converter.get().fromRecord(reply, type);
  }

  @Override
  public byte[] serialize(Object value) {
    return serializer().serialize(value);
  }

  @Override
  public @Nullable Object deserialize(byte[] data, Type type) {
    return serializer().deserialize(data, type);
  }

  private Serializer serializer() {
    return (converter.get() instanceof SerializerMqMessageConverter own ? own : PLAIN_JSON)
        .getSerializer();
  }
}
