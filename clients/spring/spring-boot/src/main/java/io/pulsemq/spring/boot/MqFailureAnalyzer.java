package io.pulsemq.spring.boot;

import io.pulsemq.MqException;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.diagnostics.AbstractFailureAnalyzer;
import org.springframework.boot.diagnostics.FailureAnalysis;

/** Says in two lines, in place of a stack trace, why the application has not started. */
final class MqFailureAnalyzer extends AbstractFailureAnalyzer<MqException> {
  @Override
  protected @Nullable FailureAnalysis analyze(Throwable root, MqException cause) {
    String action = action(cause);
    return action == null
        ? null
        : new FailureAnalysis("PulseMQ: " + cause.getMessage(), action, cause);
  }

  private static @Nullable String action(MqException cause) {
    return switch (cause.kind()) {
      case CONNECTION ->
          "Start the broker, or correct mq.bootstrap-servers. "
              + "To start without a broker, set mq.fail-fast=false.";
      case SECURITY ->
          "Set mq.ssl.bundle to a bundle that trusts the broker's CA. "
              + "For a broker without TLS, use mq:// and leave mq.security.enabled unset.";
      default ->
          switch (cause.code()) {
            case UNKNOWN_TOPIC ->
                "Create the topic with pulsectl or a NewTopic bean. To make the listener wait for"
                    + " it, set mq.listener.missing-topics-fatal=false.";
            case UNAUTHENTICATED ->
                "Check mq.security.username and mq.security.password, or mq.security.token-file."
                    + " A new container has no users: for development, start it with"
                    + " PULSEMQ_SECURITY_LOGIN=none.";
            default -> null;
          };
    };
  }
}
