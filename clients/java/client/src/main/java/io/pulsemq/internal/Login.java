package io.pulsemq.internal;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.Credentials;
import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.protocol.AuthRequest;
import io.pulsemq.protocol.AuthResponse;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.Failure;
import io.pulsemq.protocol.MetadataRequest;
import io.pulsemq.protocol.MetadataResponse;
import io.pulsemq.protocol.TopicSelection;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** Logs a connection in: docs/protocol/auth.md. */
final class Login {
  /** Bounds the threads that hung token providers can hold. Further attempts fail and retry. */
  private static final int CALLS_MAX = 1024;

  private static final Executor PROVIDERS =
      new ThreadPoolExecutor(
          0, CALLS_MAX, 0, TimeUnit.SECONDS, new SynchronousQueue<>(), Loop.threads("token"));

  private Login() {}

  static void perform(Connection connection, ClientSettings settings, Deadline deadline) {
    if (connection.hello().mechanisms().isEmpty()) {
      return;
    }
    if (settings.credentials() instanceof Credentials.User user) {
      scram(connection, user, deadline);
    } else if (settings.credentials() instanceof Credentials.Token token) {
      long lifetime = step(connection, "BEARER", obtain(token, deadline), deadline).lifetimeMs();
      if (lifetime > 0) {
        renewAfter(Math.max(1000, lifetime / 5 * 4), connection, settings, Backoff.retry());
      }
    } else {
      // A certificate may have been the login. If not, connecting is what should fail.
      var request =
          new MetadataRequest(
              TopicSelection.NAMES, List.of(), List.of(), ByteBuffer.allocate(0), 0);
      deadline.await(
          connection.call(new Call<>(Command.METADATA, request::write, MetadataResponse::read)));
    }
  }

  private static void scram(Connection connection, Credentials.User user, Deadline deadline) {
    var scram = new Scram(user, UUID.randomUUID().toString());
    try {
      String challenge = text(step(connection, "SCRAM-SHA-256", scram.first(), deadline));
      scram.verify(text(step(connection, "", scram.proof(challenge), deadline)));
    } catch (MqException e) {
      if (e.code() != Code.UNAUTHENTICATED) {
        throw e;
      }
      boolean disabled = e.details().principalDisabled();
      throw new MqException(
          rejection(disabled ? "the user is disabled" : "wrong user name or password")
              .withCredentialsInvalid(e.details().credentialsInvalid())
              .withPrincipalDisabled(disabled));
    }
  }

  static Failure rejection(String text) {
    return new Failure(Code.UNAUTHENTICATED.number, text);
  }

  /** A late call is not interrupted, because the provider may cache its token for the next one. */
  private static String obtain(Credentials.Token token, Deadline deadline) {
    try {
      return deadline.await(CompletableFuture.supplyAsync(() -> callProvider(token), PROVIDERS));
    } catch (RejectedExecutionException e) {
      throw new MqException(Kind.CONNECTION, "too many calls of the token provider are hanging");
    } catch (MqException e) {
      throw e.kind() == Kind.TIMEOUT
          ? new MqException(Kind.CONNECTION, "the token provider did not return in time")
          : e;
    }
  }

  private static String callProvider(Credentials.Token token) {
    try {
      return Objects.requireNonNull(token.provider().get(), "the provider returned null");
    } catch (Exception e) { // Kotlin code can throw checked exceptions here.
      throw new MqException(Kind.CONNECTION, "the token provider failed", e);
    }
  }

  private static void renewAfter(
      long millis, Connection connection, ClientSettings settings, Backoff warnings) {
    Runnable renew =
        () -> {
          try {
            perform(connection, settings, Deadline.after(settings.requestTimeout()));
            warnings.reset();
          } catch (MqException e) {
            // Retries end with the connection, which the broker closes when the token expires.
            warnings.warn("the renewal of the token", e);
            renewAfter(Math.max(1000, millis / 16), connection, settings, warnings);
          }
        };
    connection
        .ended()
        .thenApply(reason -> false)
        .completeOnTimeout(true, millis, TimeUnit.MILLISECONDS)
        .thenAccept(
            due -> {
              if (due) {
                Loop.threads("login").newThread(renew).start();
              }
            });
  }

  private static AuthResponse step(
      Connection connection, String mechanism, String data, Deadline deadline) {
    var request = new AuthRequest(mechanism, UTF_8.encode(data));
    return deadline.await(
        connection.call(new Call<>(Command.AUTH, request::write, AuthResponse::read)));
  }

  private static String text(AuthResponse answer) {
    return UTF_8.decode(answer.data()).toString();
  }
}
