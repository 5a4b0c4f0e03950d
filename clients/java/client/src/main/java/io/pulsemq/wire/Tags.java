package io.pulsemq.wire;

import java.nio.ByteBuffer;
import java.util.function.Consumer;

/** A buffer that collects tagged fields so that their count can be written first. */
public final class Tags {
  private final Writer body = new Writer();
  private int count;

  /** Adds a field. Tags must be added in ascending order. */
  public void add(int tag, Consumer<Writer> write) {
    Writer value = new Writer();
    write.accept(value);
    body.uvarint(tag);
    body.bytes(value.done());
    count++;
  }

  int count() {
    return count;
  }

  ByteBuffer body() {
    return body.done();
  }
}
