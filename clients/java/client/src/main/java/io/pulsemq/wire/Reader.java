package io.pulsemq.wire;

import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.function.Supplier;

/**
 * A decoder for protocol payloads. It validates each length before allocating memory, and throws
 * {@link Malformed} for invalid data. Each method takes a field name to use in error messages.
 */
public final class Reader {
  private final ByteBuffer data;

  /**
   * Creates a reader for the buffer's remaining bytes. The buffer's position and limit do not
   * change.
   */
  public Reader(ByteBuffer data) {
    this.data = data.slice();
  }

  private void need(String field, int size) {
    if (size > data.remaining()) {
      throw new Malformed(
          "%s at byte %d needs %d bytes, but only %d remain"
              .formatted(field, data.position(), size, data.remaining()));
    }
  }

  /** Reads a bool. */
  public boolean bool(String field) {
    int value = u8(field);
    if (value > 1) {
      throw new Malformed(field + " is " + value + ": must be 0 or 1");
    }
    return value == 1;
  }

  /** Reads an unsigned 8-bit integer. */
  public int u8(String field) {
    need(field, 1);
    return data.get() & 0xff;
  }

  /** Reads an unsigned 16-bit integer. */
  public int u16(String field) {
    need(field, 2);
    return data.getShort() & 0xffff;
  }

  /** Reads a signed 16-bit integer. */
  public int i16(String field) {
    need(field, 2);
    return data.getShort();
  }

  /** Reads an unsigned 32-bit integer. */
  public long u32(String field) {
    return i32(field) & 0xffffffffL;
  }

  /** Reads a signed 32-bit integer. */
  public int i32(String field) {
    need(field, 4);
    return data.getInt();
  }

  /** Reads an unsigned 64-bit integer. Compare it with {@link Long#compareUnsigned}. */
  public long u64(String field) {
    return i64(field);
  }

  /** Reads a signed 64-bit integer. */
  public long i64(String field) {
    need(field, 8);
    return data.getLong();
  }

  /** Reads a topic ID. */
  public UUID topicId(String field) {
    need(field, 16);
    return new UUID(data.getLong(), data.getLong());
  }

  /** Reads an unsigned varint, as used for lengths, counts and tags. */
  public int uvarint(String field) {
    long value = 0;
    for (int shift = 0; ; shift += 7) {
      int next = u8(field);
      value |= (long) (next & 0x7f) << shift;
      if (shift > 28 || value > Integer.MAX_VALUE) {
        throw new Malformed(field + ": varint exceeds " + Integer.MAX_VALUE);
      }
      if (next < 0x80) {
        if (next == 0 && shift > 0) {
          throw new Malformed(field + ": varint is not minimally encoded");
        }
        return (int) value;
      }
    }
  }

  /** Reads length-prefixed bytes as a slice of the payload. */
  public ByteBuffer bytes(String field) {
    int size = uvarint(field);
    need(field, size);
    ByteBuffer slice = data.slice(data.position(), size);
    data.position(data.position() + size);
    return slice;
  }

  /** Reads a UTF-8 string. */
  public String string(String field) {
    try {
      return StandardCharsets.UTF_8.newDecoder().decode(bytes(field)).toString();
    } catch (CharacterCodingException e) {
      throw new Malformed(field + " is not valid UTF-8");
    }
  }

  /** Reads a list whose items are each at least {@code least} bytes long. */
  public <T> List<T> list(String field, int least, Supplier<T> item) {
    int count = uvarint(field);
    if ((long) count * least > data.remaining()) {
      throw new Malformed(
          "%s: %d items do not fit in %d bytes".formatted(field, count, data.remaining()));
    }
    List<T> list = new ArrayList<>(count);
    for (int i = 0; i < count; i++) {
      list.add(item.get());
    }
    return list;
  }

  /** Reads the rest of the payload as a slice. */
  public ByteBuffer rest() {
    ByteBuffer slice = data.slice();
    data.position(data.limit());
    return slice;
  }

  /** Checks that no bytes remain after the last field. */
  public void end() {
    if (data.hasRemaining()) {
      throw new Malformed(data.remaining() + " unexpected bytes after the last field");
    }
  }

  /** Starts reading tagged fields. */
  public TaggedFields tags(String owner) {
    return new TaggedFields(owner);
  }

  /** Skips tagged fields. */
  public void skipTags(String owner) {
    for (TaggedFields tags = tags(owner); tags.next(); ) {
      tags.skip();
    }
  }

  /**
   * A cursor over tagged fields. After each call to {@link #next}, the reader sees only that
   * field's value.
   */
  public final class TaggedFields {
    private final String owner;
    private final int outer = data.limit();
    private int left;
    private int tag = -1;

    private TaggedFields(String owner) {
      this.owner = owner;
      this.left = uvarint(owner);
    }

    /** Returns the tag of the current field. */
    public int tag() {
      return tag;
    }

    /** Skips the current field's value. */
    public void skip() {
      data.position(data.limit());
    }

    /** Advances to the next field, and returns false if there is none. */
    public boolean next() {
      if (tag >= 0 && data.hasRemaining()) {
        throw new Malformed(owner + ": the value of tag " + tag + " has trailing bytes");
      }
      data.limit(outer);
      if (left-- == 0) {
        return false;
      }
      int next = uvarint(owner);
      if (next <= tag) {
        throw new Malformed(owner + ": tag " + next + " is out of order after tag " + tag);
      }
      tag = next;
      int size = uvarint(owner);
      need(owner, size);
      data.limit(data.position() + size);
      return true;
    }
  }
}
