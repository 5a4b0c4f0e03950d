package io.pulsemq.consumer;

import io.pulsemq.Handler;
import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.consumer.HandlerCalls.Call;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Loop;
import io.pulsemq.producer.HandlerSends;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * "Group handlers" of docs/protocol/behaviour.md. Each of the loop's threads takes the records of a
 * partition that has no call, and handles them. The fetcher's monitor guards the fields.
 */
final class HandlerLoop {
  private static final Logger LOG = ClientLogger.of(GroupConsumer.class);

  private final GroupConsumer consumer;
  private final Fetcher fetcher;
  private final Handout handout;
  private final Duration pollInterval;
  private final Handler<List<ConsumerRecord>> handler;
  private final int max;
  private final PollLimit limit;

  /** The calling thread waits for this, because the monitor is notified after every call. */
  private final CompletableFuture<Void> stopped = new CompletableFuture<>();

  private @Nullable Throwable failure;

  HandlerLoop(GroupConsumer consumer, int max, Handler<List<ConsumerRecord>> handler) {
    this.consumer = consumer;
    this.max = max;
    this.handler = handler;
    fetcher = consumer.fetcher;
    handout = consumer.handout;
    pollInterval = consumer.settings.pollInterval();
    limit = new PollLimit(pollInterval);
  }

  /** Blocks until the loop has ended, and throws its first failure. */
  void run() throws Exception {
    handout.beginLoop(consumer.settings.concurrency());
    consumer.member.wake();
    try {
      for (int i = 0; i < consumer.settings.concurrency(); i++) {
        Loop.threads("handler-" + consumer.group()).newThread(this::work).start();
      }
      Deadline.never().await(CompletableFuture.anyOf(stopped, handout.closed));
      stop(null);
    } catch (MqException | Error e) {
      stop(e);
    }
    synchronized (fetcher) {
      Deadline.never().awaitUninterruptibly(fetcher, () -> !handout.calls.anyAwaited());
      handout.activity.endLoop();
      if (failure instanceof Exception exception) {
        throw exception;
      } else if (failure instanceof Error error) {
        throw error;
      } else if (failure != null) {
        throw new IllegalStateException("the handler failed", failure);
      }
    }
  }

  private void stop(@Nullable Throwable cause) {
    synchronized (fetcher) {
      stopped.complete(null);
      handout.activity.stopLoop();
      if (failure == null) {
        failure = cause;
      }
      fetcher.notifyAll();
    }
  }

  private void work() {
    try {
      boolean more = true;
      while (more) {
        try {
          more = handleNext();
        } catch (MqException e) {
          readFailed(e);
        }
      }
    } catch (RuntimeException | Error e) {
      stop(e);
    }
  }

  /** Waits for records and calls the handler. Returns false once the loop has stopped. */
  private boolean handleNext() {
    List<ConsumerRecord> records = new ArrayList<>();
    Call call;
    synchronized (fetcher) {
      Deadline.never()
          .await(
              fetcher, () -> stopped.isDone() || handout.takeForCall(records, limit.atMost(max)));
      if (stopped.isDone()) {
        return false;
      }
      call = handout.beginCall(records, limit);
    }
    var sends = new HandlerSends();
    Throwable thrown = null;
    try {
      consumer.received(records);
      sends.collect(() -> handler.handle(records));
    } catch (Throwable e) {
      thrown = e;
    }
    returned(call, sends, thrown);
    return true;
  }

  /** Frees the call's partition. Its records stay open until its sends have ended. */
  private void returned(Call call, HandlerSends sends, @Nullable Throwable thrown) {
    synchronized (fetcher) {
      // The call's interrupt must not reach the next one.
      Thread.interrupted();
      long now = System.nanoTime();
      if (call.wasInterrupted() || now - call.startedNanos > pollInterval.toNanos()) {
        consumer.member.wake();
      }
      call.adaptLimit(now);
      fetcher.addHandlerTime(call.progress.ownership.partition(), now - call.startedNanos);
      handout.calls.remove(call);
      call.disownFrom(call.progress.given.offset());
      if (call.wasInterrupted()) {
        giveBack(call);
      } else if (thrown != null) {
        giveBack(call);
        stop(thrown);
      } else if (sends.ended().isDone()) {
        finish(call, sends);
      } else {
        handout.calls.beginSending(call);
        sends.ended().thenRun(() -> sendsEnded(call, sends));
      }
      fetcher.notifyAll();
    }
  }

  private void sendsEnded(Call call, HandlerSends sends) {
    synchronized (fetcher) {
      handout.calls.endSending(call);
      Long held = call.progress.releaseHold(call);
      if (held != null && sends.hasFailed()) {
        handout.positions.undoSeeks(call.progress, held);
      }
      finish(call, sends);
      fetcher.notifyAll();
    }
  }

  private void finish(Call call, HandlerSends sends) {
    GroupOffsets.Progress progress = call.progress;
    if (!sends.hasFailed()) {
      if (progress.acks == call.acks && consumer.settings.autoMark()) {
        progress.finish(call.firstOffset, call.ownedEnd);
      } else if (progress.acks == call.acks) {
        progress.collect(call.firstOffset, call.ownedEnd);
      }
      return;
    }
    boolean ackedByHandler =
        call.nextOffset <= progress.given.offset()
            && progress.open.ceiling(call.firstOffset) >= call.nextOffset;
    giveBack(call);
    // A failure that can't be the call's result is left to the producer's flush or close.
    if (!ackedByHandler && consumer.offsets.isOwned(progress) && !handout.calls.areAbandoned()) {
      stop(sends.takeFailure());
    }
  }

  private void giveBack(Call call) {
    if (call.progress.acks == call.acks) {
      handout.positions.giveBack(call.progress, call.firstOffset, call.ownedEnd);
    }
  }

  /** Ends the loop, unless reading continues without a decision by the application. */
  private void readFailed(MqException error) {
    if (error.kind() == Kind.CLOSED) {
      stop(null);
    } else if (error instanceof PartitionException inPartition) {
      consumer.partitionFailed(inPartition);
      // A partition has already logged why it stopped.
      if (!inPartition.stopped()) {
        LOG.log(Level.WARNING, "{1} in group {0}", consumer.group(), error.getMessage());
      } else if (!error.temporary() && !inPartition.topicIsGone()) {
        stop(error);
      }
    } else if (!error.temporary()) {
      stop(error);
    }
  }
}
