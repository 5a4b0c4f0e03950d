package io.pulsemq;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Arrays;
import org.jspecify.annotations.Nullable;

/** A header of a record. Headers keep their order, and names may repeat. */
public record RecordHeader(String name, byte @Nullable [] value) {
  /** A header whose value is text in UTF-8. */
  public static RecordHeader of(String name, String value) {
    return new RecordHeader(name, value.getBytes(UTF_8));
  }

  /** The value as UTF-8. */
  public @Nullable String text() {
    return value == null ? null : new String(value, UTF_8);
  }

  @Override
  public boolean equals(@Nullable Object other) {
    return other instanceof RecordHeader that
        && name.equals(that.name)
        && Arrays.equals(value, that.value);
  }

  @Override
  public int hashCode() {
    return 31 * name.hashCode() + Arrays.hashCode(value);
  }
}
