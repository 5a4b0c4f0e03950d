package io.pulsemq.wire;

import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.function.Supplier;

/**
 * Reads a payload from its beginning to its end. Whatever a broker sends is checked before memory
 * is taken for it, and refused with {@link Malformed}. Each method takes the name of the field that
 * it reads, for that error.
 */
public final class Reader {
  private final ByteBuffer data;

  /** Reads from the buffer's position to its limit, and leaves both alone. */
  public Reader(ByteBuffer data) {
    this.data = data.slice();
  }

  private void need(String field, int size) {
    if (size > data.remaining()) {
      throw new Malformed(
          "%s at byte %d needs %d bytes, %d are left"
              .formatted(field, data.position(), size, data.remaining()));
    }
  }

  /** Reads a bool. */
  public boolean bool(String field) {
    int value = u8(field);
    if (value > 1) {
      throw new Malformed(field + " is " + value + ": a bool is 0 or 1");
    }
    return value == 1;
  }

  /** Reads an unsigned number of 8 bits. */
  public int u8(String field) {
    need(field, 1);
    return data.get() & 0xff;
  }

  /** Reads an unsigned number of 16 bits. */
  public int u16(String field) {
    need(field, 2);
    return data.getShort() & 0xffff;
  }

  /** Reads a number of 16 bits. */
  public int i16(String field) {
    need(field, 2);
    return data.getShort();
  }

  /** Reads an unsigned number of 32 bits. */
  public long u32(String field) {
    return i32(field) & 0xffffffffL;
  }

  /** Reads a number of 32 bits. */
  public int i32(String field) {
    need(field, 4);
    return data.getInt();
  }

  /** Reads an unsigned number of 64 bits: compare it with {@link Long#compareUnsigned}. */
  public long u64(String field) {
    return i64(field);
  }

  /** Reads a number of 64 bits. */
  public long i64(String field) {
    need(field, 8);
    return data.getLong();
  }

  /** Reads the id of a topic. */
  public UUID topicId(String field) {
    need(field, 16);
    return new UUID(data.getLong(), data.getLong());
  }

  /** Reads a length, a count or a tag. */
  public int uvarint(String field) {
    long value = 0;
    for (int shift = 0; ; shift += 7) {
      int next = u8(field);
      value |= (long) (next & 0x7f) << shift;
      if (shift > 28 || value > Integer.MAX_VALUE) {
        throw new Malformed(field + ": a number is above " + Integer.MAX_VALUE);
      }
      if (next < 0x80) {
        if (next == 0 && shift > 0) {
          throw new Malformed(field + ": a number is longer than it needs to be");
        }
        return (int) value;
      }
    }
  }

  /** Reads bytes, as a slice of the payload. */
  public ByteBuffer bytes(String field) {
    int size = uvarint(field);
    need(field, size);
    ByteBuffer slice = data.slice(data.position(), size);
    data.position(data.position() + size);
    return slice;
  }

  /** Reads text. */
  public String string(String field) {
    try {
      return StandardCharsets.UTF_8.newDecoder().decode(bytes(field)).toString();
    } catch (CharacterCodingException e) {
      throw new Malformed(field + " is not UTF-8");
    }
  }

  /** Reads a list whose items take at least so many bytes each. */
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

  /** Reads what is left, as a slice of the payload. */
  public ByteBuffer rest() {
    ByteBuffer slice = data.slice();
    data.position(data.limit());
    return slice;
  }

  /** Refuses what is behind the last field. */
  public void end() {
    if (data.hasRemaining()) {
      throw new Malformed(data.remaining() + " bytes are behind the last field");
    }
  }

  /** Begins to read tagged fields. */
  public TaggedFields tags(String owner) {
    return new TaggedFields(owner);
  }

  /** Skips tagged fields. */
  public void skipTags(String owner) {
    for (TaggedFields tags = tags(owner); tags.next(); ) {
      tags.skip();
    }
  }

  /** Goes over tagged fields: behind each {@link #next} the reader sees the value alone. */
  public final class TaggedFields {
    private final String owner;
    private final int outer = data.limit();
    private int left;
    private int tag = -1;

    private TaggedFields(String owner) {
      this.owner = owner;
      this.left = uvarint(owner);
    }

    /** The number of the field that is being read. */
    public int tag() {
      return tag;
    }

    /** Skips the value. */
    public void skip() {
      data.position(data.limit());
    }

    /** Goes on to the next field; false when there is none. */
    public boolean next() {
      if (tag >= 0 && data.hasRemaining()) {
        throw new Malformed(owner + ": the value of tag " + tag + " is longer than it should be");
      }
      data.limit(outer);
      if (left-- == 0) {
        return false;
      }
      int next = uvarint(owner);
      if (next <= tag) {
        throw new Malformed(owner + ": tag " + next + " comes after tag " + tag);
      }
      tag = next;
      int size = uvarint(owner);
      need(owner, size);
      data.limit(data.position() + size);
      return true;
    }
  }
}
