package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import java.io.IOException;
import java.net.ConnectException;
import java.net.SocketTimeoutException;
import java.net.UnknownHostException;

/** Describes failed connection attempts, starting with the cause. */
final class DialErrors {
  static final String CHECK_SETTINGS =
      "; check its network.advertised-host and network.advertised-port (or listeners.NAME.*)";
  private static final String HINT = " or advertises the wrong address" + CHECK_SETTINGS;

  private DialErrors() {}

  /** Describes a socket error, such as "connection refused at localhost:9090". */
  static MqException at(Address address, IOException cause) {
    String reason =
        switch (cause) {
          case ConnectException _ -> "connection refused";
          case SocketTimeoutException _ -> "connection timed out";
          case UnknownHostException _ -> "unknown host";
          default -> cause.toString();
        };
    return withCause(reason + " at " + address, cause);
  }

  /** Names the node in a socket error, and returns other errors unchanged. */
  static MqException ofNode(long node, MqException failure, boolean reachedBefore) {
    if (failure.kind() != Kind.CONNECTION || !(failure.getCause() instanceof IOException cause)) {
      return failure;
    }
    String state = cause instanceof ConnectException || !reachedBefore ? "down" : "unreachable";
    String text = "node " + node + " is " + state + " (" + failure.getMessage() + ")";
    return withCause(reachedBefore ? text : text + HINT, cause);
  }

  private static MqException withCause(String message, IOException cause) {
    var failure = new MqException(Kind.CONNECTION, message);
    failure.initCause(cause);
    return failure;
  }
}
