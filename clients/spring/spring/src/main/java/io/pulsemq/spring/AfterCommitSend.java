package io.pulsemq.spring;

import io.pulsemq.producer.DeferredSend;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendResult;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.jspecify.annotations.Nullable;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.Assert;

/** A message that waits for its transaction to commit. */
final class AfterCommitSend implements TransactionSynchronization {
  private static final Log LOG = LogFactory.getLog(MqTemplate.class);

  private final ProducerRecord record;
  private final Function<ProducerRecord, CompletableFuture<SendResult>> send;
  private final DeferredSend result = new DeferredSend(this::rejectDeadlock);

  /** Rolling back to one of these keeps the message, because it was sent before them. */
  private final Set<Object> laterSavepoints = Collections.newSetFromMap(new IdentityHashMap<>());

  /** The thread of the transaction, until that ends. */
  private volatile @Nullable Thread owner = Thread.currentThread();

  private AfterCommitSend(
      ProducerRecord record, Function<ProducerRecord, CompletableFuture<SendResult>> send) {
    this.record = record;
    this.send = send;
  }

  static CompletableFuture<SendResult> schedule(
      ProducerRecord record, Function<ProducerRecord, CompletableFuture<SendResult>> send) {
    if (!TransactionSynchronizationManager.isActualTransactionActive()
        || !TransactionSynchronizationManager.isSynchronizationActive()) {
      return send.apply(record);
    }
    // The caller may reuse its arrays before the commit.
    var pending =
        new AfterCommitSend(
            record.withKey(copy(record.key())).withValue(copy(record.value())), send);
    TransactionSynchronizationManager.registerSynchronization(pending);
    return pending.result;
  }

  private static byte @Nullable [] copy(byte @Nullable [] bytes) {
    return bytes == null ? null : bytes.clone();
  }

  @Override
  public void savepoint(Object savepoint) {
    laterSavepoints.add(savepoint);
  }

  @Override
  public void savepointRollback(Object savepoint) {
    if (!laterSavepoints.contains(savepoint)) {
      discard("the transaction rolled back to a savepoint");
    }
  }

  /** Unlike afterCommit, this also runs for a message that another afterCommit callback sent. */
  @Override
  public void afterCompletion(int status) {
    owner = null;
    if (status == STATUS_ROLLED_BACK) {
      discard("the transaction rolled back");
    } else if (status != STATUS_COMMITTED) {
      LOG.error("a message for " + record.topic() + " was not sent: its transaction is in doubt");
      discard("the outcome of the transaction is unknown");
    } else if (!result.isDone()) {
      try {
        result.start(() -> send.apply(record));
      } catch (RuntimeException e) {
        LOG.error("a message for " + record.topic() + " was not sent after the commit", e);
      }
    }
  }

  private void discard(String reason) {
    owner = null;
    result.completeExceptionally(new CancellationException("the message was not sent: " + reason));
  }

  /** Throws instead of blocking the transaction that the message waits for. */
  private void rejectDeadlock() {
    Assert.state(
        owner != Thread.currentThread(),
        "the message is sent after the commit: wait for its result outside the transaction");
  }
}
