package io.pulsemq.queue;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.Call;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Connection;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.Membership.Ownership;
import io.pulsemq.internal.Require;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.LeasePartition;
import io.pulsemq.protocol.LeaseRequest;
import io.pulsemq.protocol.LeaseResponse;
import io.pulsemq.protocol.LeasedPush;
import io.pulsemq.protocol.TopicPartition;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiConsumer;
import java.util.function.LongSupplier;
import org.jspecify.annotations.Nullable;

/** The subscription of one member id at one leader. */
final class LeaseSubscription {
  final Connection connection;
  final String memberId;
  private final QueueContext context;
  private final Pace pace;
  private final CompletableFuture<LeaseResponse> made;
  private final BiConsumer<LeaseSubscription, MqException> ended;
  private final Backoff backoff = Backoff.reconnect();

  /** The messages that the broker may still lease. */
  private long credit;

  private boolean granting;

  /** Until it has had credit, the leases of an earlier connection can be reclaimed undisturbed. */
  boolean fresh = true;

  LeaseSubscription(
      QueueContext context,
      Pace pace,
      Connection connection,
      String memberId,
      BiConsumer<LeaseSubscription, LeasedPush> leased,
      BiConsumer<LeaseSubscription, MqException> ended) {
    this.context = context;
    this.pace = pace;
    this.connection = connection;
    this.memberId = memberId;
    this.ended = ended;
    Loop loop = context.loop();
    var request = new LeaseRequest(0, context.group(), memberId, List.of(), List.of(), 0, 0, false);
    made =
        connection.subscribe(
            new Call<>(Command.LEASE, request::write, LeaseResponse::read),
            LeasedPush::read,
            push ->
                loop.execute(
                    () -> {
                      push.leases()
                          .forEach(range -> credit -= range.nextOffset() - range.baseOffset());
                      leased.accept(this, push);
                    }),
            reason -> loop.execute(() -> ended.accept(this, reason)));
    loop.when(made, answer -> {}, failure -> ended.accept(this, failure));
  }

  CompletableFuture<Void> add(Ownership ownership, long startOffset, long receivedEnd) {
    var added =
        new LeasePartition(
            ownership.topicId(),
            ownership.partition().number(),
            Cluster.NO_EPOCH,
            ownership.epoch(),
            startOffset,
            receivedEnd);
    return change(List.of(added), List.of(), 0)
        .thenAccept(answer -> answer.errors().forEach(item -> Require.success(item.error())));
  }

  CompletableFuture<LeaseResponse> remove(Ownership ownership) {
    return change(
        List.of(),
        List.of(new TopicPartition(ownership.topicId(), ownership.partition().number())),
        0);
  }

  /** Raises the credit to the demand, with one request at a time. */
  void grant(LongSupplier demand) {
    long more = demand.getAsLong() - credit;
    fresh = false;
    if (more > 0 && !granting) {
      credit += more;
      granting = true;
      long sent = System.nanoTime();
      context
          .loop()
          .when(
              change(List.of(), List.of(), more),
              answer -> {
                pace.responded(connection.hello().nodeId(), sent, System.nanoTime());
                backoff.reset();
                granting = false;
                grant(demand);
              },
              failure -> grantFailed(more, failure));
    }
  }

  private void grantFailed(long amount, MqException failure) {
    credit -= amount;
    Duration pause = backoff.next("leases for group '" + context.group() + "'", failure);
    context.loop().after(pause, () -> granting = false);
  }

  private void replaceIfUnknown(@Nullable Throwable error) {
    if (error != null && Loop.unwrap(error).code() == Code.UNKNOWN_SUBSCRIPTION) {
      close(true);
      var lost = new MqException(Kind.CONNECTION, "the subscription has ended", Loop.unwrap(error));
      context.loop().execute(() -> ended.accept(this, lost));
    }
  }

  CompletableFuture<LeaseResponse> close(boolean release) {
    return made.thenCompose(
        answer -> {
          connection.unsubscribe(answer.subscription());
          return call(
              new LeaseRequest(answer.subscription(), "", "", List.of(), List.of(), 0, 0, true)
                  .withRelease(release));
        });
  }

  private CompletableFuture<LeaseResponse> change(
      List<LeasePartition> add, List<TopicPartition> remove, long more) {
    QueueConsumer.Settings settings = context.settings();
    return made.thenCompose(
        answer -> {
          var request =
              new LeaseRequest(
                      answer.subscription(),
                      "",
                      "",
                      add,
                      remove,
                      more,
                      settings.ackTimeout().toMillis(),
                      false)
                  .withWorkers(settings.concurrency());
          return call(request).whenComplete((response, error) -> replaceIfUnknown(error));
        });
  }

  private CompletableFuture<LeaseResponse> call(LeaseRequest request) {
    return connection.call(new Call<>(Command.LEASE, request::write, LeaseResponse::read));
  }
}
