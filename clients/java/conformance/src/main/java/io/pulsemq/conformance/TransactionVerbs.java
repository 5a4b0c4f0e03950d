package io.pulsemq.conformance;

import io.pulsemq.MqClient;
import io.pulsemq.MqException;
import io.pulsemq.OutcomeUnknownException;
import io.pulsemq.Transaction;
import io.pulsemq.TransactionAbortedException;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/** A transaction whose function waits on its own thread until it is told to return or throw. */
final class TransactionVerbs implements Adapter.Verbs {
  private final Map<String, Adapter.Verbs> objects;
  private final CompletableFuture<Transaction> started = new CompletableFuture<>();
  private final CompletableFuture<Boolean> commit = new CompletableFuture<>();
  private final CompletableFuture<String> outcome;
  private final Transaction tx;

  TransactionVerbs(MqClient client, Request options, Map<String, Adapter.Verbs> objects) {
    this.objects = objects;
    outcome =
        CompletableFuture.supplyAsync(() -> run(client, options), task -> new Thread(task).start());
    tx = started.join();
  }

  private String run(MqClient client, Request options) {
    Transaction.Body<RuntimeException> body =
        running -> {
          started.complete(running);
          if (!commit.join()) {
            throw new IllegalStateException("the function failed");
          }
        };
    try {
      options
          .duration("transaction_timeout")
          .ifPresentOrElse(timeout -> client.transact(timeout, body), () -> client.transact(body));
      return "outcome=committed";
    } catch (OutcomeUnknownException e) {
      return "outcome=unknown";
    } catch (RuntimeException e) {
      started.completeExceptionally(e);
      return "outcome=aborted cause="
          + Adapter.name(e instanceof TransactionAbortedException ? e.getCause() : e);
    }
  }

  @Override
  public String perform(Request request) {
    return switch (request.verb()) {
      case "submit" -> accepted(() -> submit(request));
      case "ack" -> accepted(() -> objects.get(request.text("from")).ackIn(tx, request));
      case "commit", "abort" -> {
        commit.complete(request.verb().equals("commit"));
        yield outcome.join();
      }
      default -> throw new UnsupportedOperationException(request.verb());
    };
  }

  private void submit(Request request) {
    request.list("values").forEach(value -> tx.send(ProducerVerbs.record(request, value)));
  }

  private static String accepted(Runnable call) {
    try {
      call.run();
      return "accepted=true";
    } catch (MqException | IllegalStateException | IllegalArgumentException e) {
      return "accepted=false";
    }
  }
}
