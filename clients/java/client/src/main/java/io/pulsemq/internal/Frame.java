package io.pulsemq.internal;

import io.pulsemq.protocol.Command;
import io.pulsemq.wire.Malformed;
import io.pulsemq.wire.Reader;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.function.Function;

/**
 * One frame: docs/protocol/framing.md.
 *
 * @param tail the rest of an outgoing payload, which is kept apart so that it need not be copied
 */
record Frame(int command, long id, ByteBuffer payload, ByteBuffer tail) {
  static final int ANSWER_BIT = 0x80;
  static final int BYTES_MAX = 64 << 20;
  static final ByteBuffer NO_TAIL = ByteBuffer.allocate(0);
  private static final int HEADER_BYTES = 10;
  private static final int VERSION = 1;

  Frame(int command, long id, ByteBuffer payload) {
    this(command, id, payload, NO_TAIL);
  }

  static Frame read(DataInputStream in) throws IOException {
    int length = in.readInt();
    if (length < HEADER_BYTES || length > BYTES_MAX) {
      throw new Malformed(
          "invalid frame: check that this is a PulseMQ port, and use mqs:// if it requires TLS");
    }
    in.readUnsignedByte();
    int command = in.readUnsignedByte();
    long id = in.readLong();
    byte[] payload = new byte[length - HEADER_BYTES];
    in.readFully(payload);
    return new Frame(command, id, ByteBuffer.wrap(payload));
  }

  /** Returns the size of the payload, including the tail. */
  int payloadBytes() {
    return payload.remaining() + tail.remaining();
  }

  void write(DataOutputStream out) throws IOException {
    out.writeInt(HEADER_BYTES + payloadBytes());
    out.writeByte(VERSION);
    out.writeByte(command);
    out.writeLong(id);
    out.write(payload.array(), payload.arrayOffset() + payload.position(), payload.remaining());
    out.write(tail.array(), tail.arrayOffset() + tail.position(), tail.remaining());
  }

  boolean answers(Command asked) {
    return command == (asked.number | ANSWER_BIT);
  }

  <T> T decode(Function<Reader, T> layout) {
    return layout.apply(new Reader(payload.duplicate()));
  }
}
