package io.pulsemq.queue;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Require;
import io.pulsemq.protocol.LeasedRange;
import io.pulsemq.protocol.Settlement;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * A record that is leased to this member. The lease is extended until one of {@code ack}, {@code
 * nack}, {@code reject} and {@code release} settles it; the first counts, and later ones return its
 * future. Futures complete when the outcome is on the broker's disk, and fail with LEASE_LOST if
 * the message has gone to somebody else.
 */
public final class QueueMessage {
  private static final Duration DELAY_MAX = Duration.ofDays(7);

  final Settler settler;
  private final Inbox inbox;
  private final ConsumerRecord record;
  private final LeasedRange range;

  // Guarded by the inbox's monitor.
  Duration lease;
  Deadline renewAt;
  Deadline handleBy = Deadline.never();
  @Nullable Thread holder;
  @Nullable CompletableFuture<Void> outcome;

  QueueMessage(
      Inbox inbox, Settler settler, ConsumerRecord record, LeasedRange range, Duration lease) {
    this.inbox = inbox;
    this.settler = settler;
    this.record = record;
    this.range = range;
    this.lease = lease;
    renewAt = Deadline.after(lease.dividedBy(2));
  }

  /** Its place, key, value and headers. */
  public ConsumerRecord record() {
    return record;
  }

  /** The value as UTF-8. */
  public @Nullable String text() {
    return record.text();
  }

  /** How often it has been delivered, with this time; the broker counts. */
  public int attempt() {
    return (int) range.attempt();
  }

  /** Whether it is dead if this delivery fails. */
  public boolean isLastAttempt() {
    return range.last();
  }

  /** It is done. */
  public CompletableFuture<Void> ack() {
    return inbox.settle(this, Settlement.ACK, Duration.ZERO, "");
  }

  /** It comes again after the topic's back-off, or is dead if its attempts are used up. */
  public CompletableFuture<Void> nack() {
    return nack(Duration.ZERO);
  }

  /** The same after a delay of up to 7 days; zero takes the topic's back-off. */
  public CompletableFuture<Void> nack(Duration delay) {
    return nack(delay, "");
  }

  /** The same, with a reason for the dead letter. */
  public CompletableFuture<Void> nack(Duration delay, String reason) {
    return inbox.settle(
        this, Settlement.NACK, Require.within("delay", delay, Duration.ZERO, DELAY_MAX), reason);
  }

  /** It is dead, whatever attempts are left. */
  public CompletableFuture<Void> reject(String reason) {
    return inbox.settle(this, Settlement.REJECT, Duration.ZERO, reason);
  }

  /** It was not looked at: it is available at once, and this delivery does not count. */
  public CompletableFuture<Void> release() {
    return inbox.settle(this, Settlement.RELEASE, Duration.ZERO, "");
  }

  /** Its lease begins anew with this length, of 100 ms to 24 hours. */
  public CompletableFuture<Void> extend(Duration length) {
    return inbox.extend(this, checkLease("length", length));
  }

  static Duration checkLease(String name, Duration length) {
    return Require.within(name, length, Duration.ofMillis(100), Duration.ofHours(24));
  }

  @Override
  public String toString() {
    return record + ", attempt " + attempt();
  }
}
