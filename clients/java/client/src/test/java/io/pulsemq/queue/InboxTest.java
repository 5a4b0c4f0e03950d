package io.pulsemq.queue;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Membership;
import io.pulsemq.protocol.GroupKind;
import io.pulsemq.protocol.LeasedRange;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class InboxTest {
  private static final Duration LONG = Duration.ofHours(1);

  @ParameterizedTest
  @CsvSource({"1,0,0", "1,10,0", "2,0,1"})
  void aHandlerThatIgnoresTheHandleTimeoutKeepsItsSlot(int concurrency, int prefetch, long free) {
    var membership =
        new Membership.Settings("g", GroupKind.QUEUE, List.of("t"), "", "", LONG, LONG, false);
    var settings =
        new QueueConsumer.Settings(
            membership, Position.EARLIEST, concurrency, prefetch, LONG, Duration.ZERO, false);
    var inbox = new Inbox(settings, () -> {});
    long idle = inbox.demand();
    var record = new ConsumerRecord(new Partition("t", 0), 0, 0, 0, null, null, List.of());
    inbox.add(new QueueMessage(inbox, null, record, new LeasedRange(0, 1, 1), Duration.ZERO));
    List<QueueMessage> jobs = inbox.poll(1, Deadline.never());
    JobCall.Body<Object, RuntimeException> hung =
        () -> {
          inbox.renew();
          return assertThat(inbox.demand()).isEqualTo(free);
        };
    assertThatThrownBy(() -> JobCall.run(jobs, hung)).isInstanceOf(TimeoutException.class);
    assertThat(Thread.interrupted()).as("the interrupt outlived its call").isFalse();
    inbox.renew();
    assertThat(inbox.demand()).isEqualTo(idle);
  }
}
