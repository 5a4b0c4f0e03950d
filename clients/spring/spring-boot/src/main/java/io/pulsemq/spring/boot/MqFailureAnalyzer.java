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
          "Name the broker's authority with mq.ssl.bundle. "
              + "For a broker without TLS, use mq:// and leave mq.security.enabled unset.";
      default ->
          switch (cause.code()) {
            case UNKNOWN_TOPIC ->
                "Create the topic, with pulsectl or a NewTopic bean. "
                    + "A listener waits for it with mq.listener.missing-topics-fatal=false.";
            case UNAUTHENTICATED -> "Check mq.security.username and password, or token-file.";
            default -> null;
          };
    };
  }
}
