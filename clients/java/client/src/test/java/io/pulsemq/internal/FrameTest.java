package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import org.junit.jupiter.api.Test;

class FrameTest {
  private final Frame frame =
      new Frame(
          1, 7, ByteBuffer.wrap(new byte[] {1, 2}), ByteBuffer.wrap(new byte[] {0, 3, 4, 0}, 1, 2));

  @Test
  void theTailIsWrittenAsPartOfThePayload() throws IOException {
    var out = new ByteArrayOutputStream();
    frame.write(new DataOutputStream(out));
    Frame read = Frame.read(new DataInputStream(new ByteArrayInputStream(out.toByteArray())));
    assertThat(read.payload().array()).containsExactly(1, 2, 3, 4);
  }

  @Test
  void theTailCountsAgainstTheWindow() {
    var outbox = new Outbox();
    outbox.window(7, 10);
    outbox.addRequest(frame);
    outbox.addRequest(frame);
    outbox.take();
    assertThat(outbox.ready()).as("room for a second frame").isFalse();
    assertThat(outbox.answered(frame.id())).isEqualTo(4);
    assertThat(outbox.ready()).as("room after the response").isTrue();
  }
}
