package io.pulsemq.internal;

import io.pulsemq.protocol.Command;
import io.pulsemq.wire.Reader;
import io.pulsemq.wire.Writer;
import java.nio.ByteBuffer;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * A request, and how to read its answer.
 *
 * @param waitMillis how long the request lets the broker wait, on top of the request timeout
 */
public record Call<T>(
    Command command, Consumer<Writer> request, Function<Reader, T> answer, long waitMillis) {
  /** A request that the broker answers as soon as it can. */
  public Call(Command command, Consumer<Writer> request, Function<Reader, T> answer) {
    this(command, request, answer, 0);
  }

  ByteBuffer payload() {
    Writer writer = new Writer();
    request.accept(writer);
    return writer.done();
  }
}
