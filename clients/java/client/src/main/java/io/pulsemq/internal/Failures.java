package io.pulsemq.internal;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.PrintWriter;
import java.io.Writer;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.CodingErrorAction;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.stream.Stream;

/** Describes the exceptions of handlers for the log and for the broker. */
public final class Failures {
  /** The broker's limit on the reason for a nack or reject. */
  public static final int REASON_BYTES_MAX = 1024;

  private static final int CAUSE_BYTES_MAX = 200;
  private static final int CHAIN_MAX = 20;
  private static final int WRAPPER_FRAMES_MAX = 2;

  private Failures() {}

  /** Returns the exception, or a substitute if printing it would throw another one. */
  public static Throwable printable(Throwable failure) {
    try {
      failure.printStackTrace(new PrintWriter(Writer.nullWriter()));
      return failure;
    } catch (RuntimeException | StackOverflowError e) {
      var substitute = new Exception(failure.getClass().getName() + " has no readable message");
      substitute.setStackTrace(failure.getStackTrace());
      return substitute;
    }
  }

  /** Returns a printable exception's text, and as much of its stack and root cause as fits. */
  public static String reason(Throwable failure) {
    Throwable root =
        Stream.iterate(failure, each -> each != null, Throwable::getCause)
            .limit(CHAIN_MAX)
            .reduce(failure, (outer, inner) -> inner);
    List<String> lines = new ArrayList<>();
    if (root != failure) {
      frames(failure).limit(WRAPPER_FRAMES_MAX).forEach(lines::add);
      lines.add("Caused by: " + cut(String.valueOf(root.toString()), CAUSE_BYTES_MAX));
    }
    frames(root).forEach(lines::add);
    String error = cut(String.valueOf(failure.toString()), REASON_BYTES_MAX / 2);
    if (lines.isEmpty()) {
      return error;
    }
    String text = error + "\nStack trace:\n" + String.join("\n", lines) + "\n";
    String fitting = cut(text, REASON_BYTES_MAX);
    return fitting.substring(0, fitting.lastIndexOf('\n'));
  }

  /** Returns the longest prefix that fits in this many bytes of UTF-8. */
  public static String cut(String text, int bytes) {
    if (text.length() <= bytes / 3) {
      return text;
    }
    CharBuffer chars = CharBuffer.wrap(text);
    UTF_8
        .newEncoder()
        .onMalformedInput(CodingErrorAction.REPLACE)
        .encode(chars, ByteBuffer.allocate(bytes), true);
    return text.substring(0, chars.position());
  }

  /** Returns one short line for each call, from the innermost one up to the handler. */
  private static Stream<String> frames(Throwable failure) {
    return Arrays.stream(failure.getStackTrace())
        .takeWhile(
            frame ->
                !frame.getClassName().startsWith("io.pulsemq.queue.QueueConsumer")
                    && !frame.getClassName().equals("io.pulsemq.queue.JobCall")
                    && !frame.getClassName().startsWith("io.pulsemq.spring.listener."))
        .filter(frame -> !frame.getClassName().contains(".reflect."))
        .map(
            frame ->
                "%s.%s (%s:%s)"
                    .formatted(
                        frame.getClassName().substring(frame.getClassName().lastIndexOf('.') + 1),
                        frame.getMethodName(),
                        frame.getFileName(),
                        frame.getLineNumber()));
  }
}
