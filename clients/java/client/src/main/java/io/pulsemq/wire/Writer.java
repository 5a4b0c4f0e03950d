package io.pulsemq.wire;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.UUID;
import java.util.function.Consumer;

/** An encoder for protocol payloads. */
public final class Writer {
  private ByteBuffer data = ByteBuffer.allocate(64);

  private ByteBuffer room(int size) {
    if (data.remaining() < size) {
      int capacity = Math.max(data.capacity() * 2, data.position() + size);
      data = ByteBuffer.allocate(capacity).put(data.flip());
    }
    return data;
  }

  /** Continues in the given empty buffer, which saves an allocation if the payload fits. */
  public void moveTo(ByteBuffer buffer) {
    data = buffer.put(data.flip());
  }

  /** Writes a bool. */
  public void bool(boolean value) {
    u8(value ? 1 : 0);
  }

  /** Writes an unsigned 8-bit integer. */
  public void u8(int value) {
    room(1).put((byte) value);
  }

  /** Writes an unsigned 16-bit integer. */
  public void u16(int value) {
    room(2).putShort((short) value);
  }

  /** Writes a signed 16-bit integer. */
  public void i16(int value) {
    u16(value);
  }

  /** Writes an unsigned 32-bit integer. */
  public void u32(long value) {
    i32((int) value);
  }

  /** Writes a signed 32-bit integer. */
  public void i32(int value) {
    room(4).putInt(value);
  }

  /** Writes an unsigned 64-bit integer. */
  public void u64(long value) {
    i64(value);
  }

  /** Writes a signed 64-bit integer. */
  public void i64(long value) {
    room(8).putLong(value);
  }

  /** Writes a topic ID. */
  public void topicId(UUID value) {
    room(16).putLong(value.getMostSignificantBits()).putLong(value.getLeastSignificantBits());
  }

  /** Writes an unsigned varint, as used for lengths, counts and tags. */
  public void uvarint(int value) {
    int left = value;
    for (; left > 0x7f; left >>>= 7) {
      u8(left & 0x7f | 0x80);
    }
    u8(left);
  }

  /** Writes length-prefixed bytes. */
  public void bytes(ByteBuffer value) {
    uvarint(value.remaining());
    rest(value);
  }

  /** Writes a UTF-8 string. */
  public void string(String value) {
    bytes(StandardCharsets.UTF_8.encode(value));
  }

  /** Writes a list. */
  public <T> void list(List<T> values, Consumer<T> item) {
    uvarint(values.size());
    values.forEach(item);
  }

  /** Writes bytes without a length prefix. */
  public void rest(ByteBuffer value) {
    room(value.remaining()).put(value.duplicate());
  }

  /** Writes tagged fields. */
  public void tags(Tags tags) {
    uvarint(tags.count());
    rest(tags.body());
  }

  /** Writes an empty set of tagged fields. */
  public void noTags() {
    u8(0);
  }

  /** Returns the bytes written so far. */
  public ByteBuffer done() {
    return data.duplicate().flip();
  }
}
