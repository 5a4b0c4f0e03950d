package io.pulsemq.consumer;

import static java.util.concurrent.CompletableFuture.completedFuture;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.ClientLogger;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Loop;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.util.concurrent.CompletableFuture;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/** The commits that a member makes by itself. Their failures are logged. */
final class MemberCommits {
  private static final Logger LOG = ClientLogger.of(StreamMember.class);

  private final GroupConsumer.Settings settings;
  private final GroupOffsets offsets;
  private final Runnable wakeMember;
  private final Backoff commitWarnings = Backoff.retry();

  // Only the member's thread uses these.
  private CompletableFuture<Void> committing = completedFuture(null);
  private Deadline nextCommit;

  MemberCommits(GroupConsumer.Settings settings, GroupOffsets offsets, Runnable wakeMember) {
    this.settings = settings;
    this.offsets = offsets;
    this.wakeMember = wakeMember;
    nextCommit = Deadline.after(settings.commitInterval());
  }

  Deadline nextCommit() {
    return nextCommit;
  }

  void commitIfDue() {
    if (!nextCommit.passed()) {
      return;
    }
    nextCommit = Deadline.after(settings.commitInterval());
    if (committing.isDone()) {
      committing =
          offsets
              .commitInBackground()
              .thenRun(commitWarnings::reset)
              .exceptionally(
                  error -> {
                    MqException failure = Loop.unwrap(error);
                    if (!failure.retriable()) {
                      commitWarnings.warn("the commits for group '" + group() + "'", failure);
                    }
                    wakeMember.run();
                    return null;
                  });
    }
  }

  @Nullable MqException commit(Predicate<Partition> selected, Deadline deadline) {
    try {
      offsets.commit(selected, deadline);
      return null;
    } catch (MqException e) {
      LOG.log(
          Level.WARNING,
          "{1}; group {0} will receive some messages again",
          group(),
          e.getMessage());
      return e;
    }
  }

  private String group() {
    return settings.membership().group();
  }
}
