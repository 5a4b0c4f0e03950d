package io.pulsemq.internal;

import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Where a broker listens. */
public record Address(String host, int port) {
  private static final int PORT_DEFAULT = 9090;
  private static final Pattern FORM =
      Pattern.compile("(?:\\[([\\w:.%]+)]|([\\w.-]+))(?::(\\d{1,5}))?");

  /** The addresses that an application names, and whether their scheme asks for TLS. */
  public record Seeds(List<Address> addresses, boolean tls) {}

  /** Reads {@code mq://host:port,host:port}. Each address may repeat the scheme. */
  public static Seeds parseSeeds(String text) {
    if (text.contains("@")) {
      // The text is not repeated: it may hold a secret.
      throw new IllegalArgumentException(
          "a broker address cannot contain a user name or password: use credentials()");
    }
    boolean tls = text.contains("mqs://");
    if (tls && text.contains("mq://")) {
      throw new IllegalArgumentException("'" + text + "' mixes mq:// and mqs://: use one scheme");
    }
    return new Seeds(
        Arrays.stream(text.split(",", -1))
            .map(part -> parse(part.strip().replaceFirst("^mqs?://", "")))
            .toList(),
        tls);
  }

  static Address parse(String text) {
    Matcher parts = FORM.matcher(text);
    if (!parts.matches()) {
      throw new IllegalArgumentException(
          "'" + text + "' is not a broker address: use mq://host:port or mqs://host:port");
    }
    int port = parts.group(3) == null ? PORT_DEFAULT : Integer.parseInt(parts.group(3));
    return new Address(
        Objects.requireNonNullElse(parts.group(1), parts.group(2)),
        Require.within("the port of '" + text + "'", port, 1, 65535));
  }

  @Override
  public String toString() {
    return (host.contains(":") ? "[" + host + "]" : host) + ":" + port;
  }
}
