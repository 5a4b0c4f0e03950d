package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import java.io.IOException;
import java.net.ConnectException;
import java.net.SocketTimeoutException;
import java.net.UnknownHostException;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** Describes failed connection attempts, starting with the cause. */
final class DialErrors {
  private DialErrors() {}

  /** Describes a socket error, such as "connection refused at localhost:9090". */
  static MqException at(Address address, IOException cause) {
    String reason = cause.toString();
    if (cause instanceof ConnectException) {
      reason = "connection refused";
    } else if (cause instanceof SocketTimeoutException) {
      reason = "connection timed out";
    } else if (cause instanceof UnknownHostException) {
      reason = "unknown host";
    }
    return withCause(reason + " at " + address, cause);
  }

  /**
   * Names the node in a socket error, and returns other errors unchanged. {@code unproven} is the
   * node's advertised address, or null if the client has reached the node before.
   */
  static MqException ofNode(
      long node, MqException failure, @Nullable Address unproven, List<Address> seeds) {
    if (failure.kind() != Kind.CONNECTION || !(failure.getCause() instanceof IOException cause)) {
      return failure;
    }
    boolean misadvertised =
        unproven != null
            && (cause instanceof UnknownHostException
                || (isLoopback(unproven) && seeds.stream().noneMatch(DialErrors::isLoopback)));
    String state = cause instanceof ConnectException && !misadvertised ? "down" : "unreachable";
    String hint =
        misadvertised
            ? ": check network.advertised-host (or listeners.NAME.advertised-host) on that node"
            : "";
    return withCause(
        "node " + node + " is " + state + " (" + failure.getMessage() + ")" + hint, cause);
  }

  private static boolean isLoopback(Address address) {
    String host = address.host();
    return host.equals("localhost") || host.equals("::1") || host.startsWith("127.");
  }

  private static MqException withCause(String message, IOException cause) {
    var failure = new MqException(Kind.CONNECTION, message);
    failure.initCause(cause);
    return failure;
  }
}
