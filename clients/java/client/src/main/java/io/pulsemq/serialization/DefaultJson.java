package io.pulsemq.serialization;

import java.lang.reflect.Type;
import org.jspecify.annotations.Nullable;

/** Looks for Jackson on first use, so that applications that only send bytes do not need it. */
enum DefaultJson implements Serializer {
  INSTANCE;

  private volatile @Nullable Serializer found;

  @Override
  public byte[] serialize(Object value) {
    return jackson().serialize(value);
  }

  @Override
  public @Nullable Object deserialize(byte[] data, Type type) {
    return jackson().deserialize(data, type);
  }

  private Serializer jackson() {
    Serializer serializer = found;
    if (serializer == null) {
      serializer = load();
      found = serializer;
    }
    return serializer;
  }

  private static Serializer load() {
    try {
      return new JacksonSerializer();
    } catch (LinkageError noJackson3) {
      try {
        return new Jackson2Serializer();
      } catch (LinkageError noJackson2) {
        var failure =
            new IllegalStateException(
                "JSON payloads need Jackson: add the dependency"
                    + " tools.jackson.core:jackson-databind, or set a serializer on"
                    + " MqClient.Builder",
                noJackson3);
        failure.addSuppressed(noJackson2);
        throw failure;
      }
    }
  }
}
