package io.pulsemq.consumer;

import io.pulsemq.MqException;
import io.pulsemq.internal.Call;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Membership.Ownership;
import io.pulsemq.internal.Require;
import io.pulsemq.internal.TransactionWrite;
import io.pulsemq.internal.Unfinished;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.CommitOffsetItem;
import io.pulsemq.protocol.CommitOffsetRequest;
import io.pulsemq.protocol.CommitOffsetResponse;
import io.pulsemq.protocol.Failure;
import io.pulsemq.protocol.TransactionRef;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * The offsets that a transaction commits, for internal use. Applications call {@link
 * io.pulsemq.Transaction#ack(GroupConsumer, ConsumerRecord)}.
 */
public final class TransactionOffsets {
  private final Cluster cluster;
  private final List<Claim> claims = new ArrayList<>();

  /** Every consumer that was passed to {@link #add}, even if its record was rejected. */
  private final Set<GroupConsumer> consumers = new HashSet<>();

  private record Claim(
      GroupConsumer consumer, GroupOffsets.Progress progress, PartitionAcks acks) {}

  /** Creates an empty set of offsets. */
  public TransactionOffsets(Cluster cluster) {
    this.cluster = cluster;
  }

  /** Returns whether there are no offsets. */
  public boolean isEmpty() {
    return claims.isEmpty();
  }

  /** Makes the transaction commit the offset after a record, and blocks the consumer's commits. */
  public void add(GroupConsumer consumer, ConsumerRecord record) {
    synchronized (consumer.fetcher) {
      // This comes first, because the abort must not rewind the newer call.
      if (consumer.handout.calls.isDetachedHere(record.partition())) {
        throw new MqException(
            Code.STALE_EPOCH,
            "cannot acknowledge " + record + ": its handler outlasted the pollInterval");
      }
      consumers.add(consumer);
      Require.sameClient(cluster, consumer.cluster);
      consumer.handout.activity.touch();
      GroupOffsets.Progress progress = consumer.offsets.owned().get(record.partition());
      if (progress != null) {
        // The records of earlier calls stay open until then, and would abort the transaction.
        consumer.handout.awaitSends(progress);
      }
      if (progress == null || !consumer.offsets.isOwned(progress) || consumer.offsets.released) {
        throw new MqException(
            Code.STALE_EPOCH,
            "cannot acknowledge " + record + ": the consumer does not own the partition");
      }
      check(consumer, progress, record);
      PartitionAcks acks = progress.acks;
      if (acks.open == null) {
        acks.open = this;
        consumer.offsets.activate(progress);
        acks.staged = Place.UNKNOWN;
        acks.skipped = -1;
        claims.add(new Claim(consumer, progress, acks));
      }
      progress.open.transfer(record.offset(), record.offset() + 1, acks.held);
      if (record.offset() >= acks.staged.offset()) {
        acks.staged = Place.after(record);
      }
    }
  }

  private void check(
      GroupConsumer consumer, GroupOffsets.Progress progress, ConsumerRecord record) {
    PartitionAcks acks = progress.acks;
    long offset = record.offset();
    String problem;
    if (acks.open != null && acks.open != this) {
      consumer.handout.rewinds.request(progress); // It takes effect when the other one ends.
      problem = "another transaction is open on this partition; process its messages in order";
    } else if (acks.held.contains(record)) {
      return;
    } else if (offset >= progress.given.offset()) {
      problem = "the consumer has moved since it returned the message; poll again";
    } else if (!progress.open.contains(record)) {
      problem = "it was already acked or skipped, so an abort could not redeliver it";
    } else if (acks.unknown) {
      problem = "the outcome of an earlier transaction is unknown; poll again";
    } else if (acks.rewind && progress.open.hasBelow(offset)) {
      problem = "the transaction for an earlier message was aborted; poll again";
    } else {
      return;
    }
    throw new MqException(
        Code.INVALID_TRANSACTION_STATE, "cannot acknowledge " + record + ": " + problem);
  }

  /** Throws if an offset would pass a record that is not finished. */
  public void beginCommit() {
    for (Claim claim : claims) {
      synchronized (claim.consumer.fetcher) {
        if (claim.progress.acks == claim.acks) {
          claim.acks.mustNotPass(claim.progress.open.ceiling(0));
        }
        if (claim.acks.skipped >= 0) {
          throw Unfinished.of(
              claim.progress.ownership.partition(),
              claim.acks.skipped,
              "before a transaction that acks a later message",
              "Add tx.ack(consumer, record) for each message");
        }
      }
    }
  }

  /** Returns the requests that stage the offsets. */
  public List<TransactionWrite> writes(TransactionRef ref) {
    return claims.stream().map(claim -> stage(claim, ref)).toList();
  }

  private static TransactionWrite stage(Claim claim, TransactionRef ref) {
    Ownership owner = claim.progress.ownership;
    Place at = claim.acks.staged;
    int number = owner.partition().number();
    var item =
        new CommitOffsetItem(owner.topicId(), number, owner.epoch(), at.offset(), at.epoch(), "");
    var request = new CommitOffsetRequest(claim.consumer.group(), false, List.of(item), ref);
    var call = new Call<>(Command.COMMIT_OFFSET, request::write, CommitOffsetResponse::read);
    return new TransactionWrite(
        owner.partition(),
        route ->
            route
                .connection()
                .call(call)
                .thenAccept(answer -> staged(claim, answer.items().get(0).error())));
  }

  private static void staged(Claim claim, Failure error) {
    if (error.code() == Code.STALE_EPOCH.number) {
      claim.consumer.handout.positions.lose(claim.progress);
    }
    Require.success(error);
  }

  /** Records the transaction's outcome in the consumers. */
  public void ended(boolean committed, boolean unknown) {
    for (Claim claim : claims) {
      Fetcher fetcher = claim.consumer.fetcher;
      synchronized (fetcher) {
        claim.consumer.handout.activity.touch();
        fetcher.notifyAll();
        GroupOffsets.Progress progress = claim.progress;
        PartitionAcks acks = claim.acks;
        acks.open = null;
        if (progress.acks != acks) {
          continue; // The application has called seek.
        }
        if (committed) {
          progress.transactionCommitted();
        } else {
          acks.unknown = unknown;
          acks.held.transfer(0, Long.MAX_VALUE, progress.open);
          acks.rewind = true;
        }
        claim.consumer.handout.rewinds.check();
      }
    }
    if (!committed && !unknown) {
      consumers.forEach(consumer -> consumer.handout.rewinds.rewindUnprocessed());
    }
  }
}
