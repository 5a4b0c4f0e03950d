package io.pulsemq.queue;

import io.pulsemq.MqException;
import io.pulsemq.internal.Call;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Require;
import io.pulsemq.internal.TransactionWrite;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.SettleRequest;
import io.pulsemq.protocol.SettleResponse;
import io.pulsemq.protocol.SettledRange;
import io.pulsemq.protocol.Settlement;
import io.pulsemq.protocol.TransactionRef;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/**
 * The jobs that a transaction acknowledges, for internal use. Applications call {@link
 * io.pulsemq.Transaction#ack(QueueMessage)}.
 */
public final class TransactionJobs {
  private final Cluster cluster;
  private final Map<Settler, List<QueueMessage>> jobs = new HashMap<>();

  // This object's monitor guards these two. No other lock is taken under it.
  private @Nullable MqException declined;
  private boolean committing;

  /** Creates an empty set of jobs. */
  public TransactionJobs(Cluster cluster) {
    this.cluster = cluster;
  }

  /** Returns whether there are no jobs. */
  public boolean isEmpty() {
    return jobs.isEmpty();
  }

  /** Reserves a job for the transaction. Its lease is still renewed. */
  public void add(QueueMessage job) {
    if (job.inbox.reserve(job, this)) {
      jobs.computeIfAbsent(job.settler, key -> new ArrayList<>()).add(job);
    }
    Require.sameClient(cluster, job.settler.context.cluster());
  }

  /** Fails the transaction because a job gets another outcome. Returns false if it is too late. */
  synchronized boolean decline(QueueMessage job) {
    if (!committing && declined == null) {
      declined =
          new MqException(
              Code.INVALID_TRANSACTION_STATE,
              job + " was nacked, rejected, released or snoozed after the transaction acked it");
    }
    return !committing;
  }

  /** Returns why the transaction must abort, if a job got another outcome. */
  public synchronized @Nullable MqException declined() {
    return declined;
  }

  /** Throws if a job got another outcome. From now on, none can. */
  public synchronized void beginCommit() {
    if (declined != null) {
      throw declined;
    }
    committing = true;
  }

  /** Returns the requests that make the broker hold the jobs until the transaction ends. */
  public List<TransactionWrite> writes(TransactionRef ref) {
    List<TransactionWrite> writes = new ArrayList<>();
    jobs.forEach(
        (settler, held) -> {
          held.sort(Comparator.comparingLong(job -> job.record().offset()));
          List<SettledRange> ranges = new ArrayList<>();
          for (QueueMessage job : held) {
            job.inbox.stopRenewing(job);
            long offset = job.record().offset();
            ranges.add(new SettledRange(offset, offset + 1, job.attempt(), Settlement.ACK, 0, ""));
          }
          for (int at = 0; at < ranges.size(); at += Settler.RANGES_MAX) {
            int end = Math.min(ranges.size(), at + Settler.RANGES_MAX);
            writes.add(hold(settler, ranges.subList(at, end), ref));
          }
        });
    return writes;
  }

  private static TransactionWrite hold(
      Settler settler, List<SettledRange> ranges, TransactionRef ref) {
    var request =
        new SettleRequest(
            settler.context.group(),
            settler.memberId,
            settler.ownership.topicId(),
            settler.ownership.partition().number(),
            ranges,
            ref);
    var call = new Call<>(Command.SETTLE, request::write, SettleResponse::read);
    return new TransactionWrite(
        settler.ownership.partition(),
        route ->
            route
                .connection()
                .call(call)
                .thenAccept(
                    answer -> {
                      for (int i = 0; i < ranges.size(); i++) {
                        Require.success(answer.ranges().get(i).error());
                      }
                    }));
  }

  /** Settles the jobs if the failure is null, and otherwise ends their reservation. */
  public void ended(@Nullable Throwable failure) {
    for (List<QueueMessage> held : jobs.values()) {
      held.forEach(job -> job.inbox.transactionEnded(job, this, failure));
    }
  }
}
