package io.pulsemq.spring.boot;

import io.pulsemq.internal.Address;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeSet;
import java.util.function.IntUnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The names and ports of the broker's container image. */
final class BrokerImage {
  static final List<String> NAMES = List.of("pulsemq", "pulsemq/pulsemq");

  private static final Pattern LISTENER_PORT =
      Pattern.compile("(PULSEMQ_LISTENERS_\\w+)(?<!_ADVERTISED)_PORT");

  private BrokerImage() {}

  /**
   * Returns the address of the first client port that is published. Named listeners come first,
   * because they usually exist for clients outside the container network.
   */
  static Optional<String> address(String host, Map<String, String> env, IntUnaryOperator mapping) {
    List<String> ports = new ArrayList<>();
    for (String name : new TreeSet<>(env.keySet())) {
      Matcher listener = LISTENER_PORT.matcher(name);
      if (listener.matches() && !"kafka".equals(env.get(listener.group(1) + "_PROTOCOL"))) {
        ports.add(env.get(name));
      }
    }
    ports.add(env.getOrDefault("PULSEMQ_NETWORK_PORT", "9090"));
    for (String port : ports) {
      try {
        int mapped = mapping.applyAsInt(Integer.parseInt(port));
        return Optional.of(new Address(host.replaceAll("[\\[\\]]", ""), mapped).toString());
      } catch (IllegalArgumentException | IllegalStateException expected) {
        // This port is not published.
      }
    }
    return Optional.empty();
  }
}
