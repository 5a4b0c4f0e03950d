package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.RebalanceListener;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Test;

/** Tests that a commit stores what it covers or fails, also across a close or a rebalance. */
class GroupCommitTest extends GroupFixture {
  private GroupConsumer closedAfterAPoll(GroupConsumer.Builder builder) {
    send(0, "a");
    GroupConsumer consumer = builder.build();
    assertThat(consumer.poll(1, TIMEOUT)).hasSize(1);
    consumer.close();
    assertThat(committed(0)).isZero();
    return consumer;
  }

  @Test
  void aCommitAfterACloseIsStored() {
    GroupConsumer consumer = closedAfterAPoll(group());
    assertThatThrownBy(() -> consumer.poll(1, TIMEOUT)).hasMessageContaining("closed");
    assertThat(consumer.assignment()).isEmpty();
    consumer.commit();
    assertThat(committed(0)).isOne();
  }

  @Test
  void aMarkAfterACloseIsStored() {
    send(0, "a");
    GroupConsumer consumer = group().listener(new RebalanceListener() {}).autoMark(false).build();
    ConsumerRecord record = consumer.poll(1, TIMEOUT).get(0);
    consumer.close();
    consumer.markProcessed(record);
    consumer.commitMarked();
    assertThat(committed(0)).isOne();
  }

  @Test
  void aCommitAfterACloseKeepsFailingOnceThereIsASuccessor() {
    GroupConsumer consumer = closedAfterAPoll(group());
    assertThat(group().build().poll(1, TIMEOUT)).hasSize(1);
    assertThatThrownBy(consumer::commit).hasMessageContaining("STALE_EPOCH");
    assertThatThrownBy(consumer::commit).hasMessageContaining("STALE_EPOCH");
    assertThatThrownBy(consumer::commitMarked).hasMessageContaining("STALE_EPOCH");
  }

  @Test
  void aCommitAfterACloseFailsIfAListenerMayHaveDiscardedTheMessages() {
    var listener =
        new RebalanceListener() {
          @Override
          public void onRevoked(GroupConsumer consumer, Set<Partition> partitions) {}
        };
    GroupConsumer consumer = closedAfterAPoll(group().listener(listener));
    assertThatThrownBy(consumer::commit).hasMessageContaining("STALE_EPOCH");
    assertThat(committed(0)).isZero();
  }

  @Test
  void aCommitFailsAfterTheClientHasClosed() {
    GroupConsumer consumer = closedAfterAPoll(group());
    client.close();
    assertThatThrownBy(consumer::commit).hasMessageContaining("the client is closed");
  }

  @Test
  void aCommitWithNothingNewSucceedsAfterAClose() {
    GroupConsumer consumer = closedAfterAPoll(group());
    consumer.commit();
    client.close();
    consumer.commit();
  }

  /** Reads a message from each partition in manual mode, and then starts a rebalance. */
  private List<ConsumerRecord> collectAndRebalance(GroupConsumer consumer) {
    send(0, "a");
    send(1, "b");
    List<ConsumerRecord> records = new ArrayList<>();
    while (records.size() < 2) {
      records.addAll(consumer.poll(2, TIMEOUT));
    }
    group().build();
    return records;
  }

  @Test
  void aRebalanceWaitsForTheAcksOfEarlierPolls() throws Exception {
    GroupConsumer consumer = group().autoMark(false).rebalanceTimeout(Duration.ofHours(1)).build();
    List<ConsumerRecord> records = collectAndRebalance(consumer);
    assertThat(consumer.poll(1, Duration.ofSeconds(2))).isEmpty();
    assertThat(consumer.assignment()).hasSize(2);
    consumer.ack(records);
    await(() -> consumer.assignment().size() == 1);
    int kept = consumer.assignment().iterator().next().number();
    assertThat(committed(1 - kept)).isOne();
    await(() -> committed(kept) == 1); // with the next periodic commit
  }

  @Test
  void aRevokeCallbackCanAckWhatWasCollected() throws Exception {
    var collected = new CompletableFuture<List<ConsumerRecord>>();
    var listener =
        new RebalanceListener() {
          @Override
          public void onRevoked(GroupConsumer consumer, Set<Partition> partitions) {
            consumer.ack(collected.join());
          }
        };
    GroupConsumer consumer =
        group().autoMark(false).rebalanceTimeout(Duration.ofHours(1)).listener(listener).build();
    collected.complete(collectAndRebalance(consumer));
    consumer.poll(1, Duration.ZERO);
    await(() -> consumer.assignment().size() == 1 && committed(0) + committed(1) == 2);
  }

  @Test
  void aRebalanceThatWaitsInVainForAnAckWarns() throws Exception {
    collectAndRebalance(group().autoMark(false).rebalanceTimeout(Duration.ofSeconds(4)).build());
    warnings.await("moved before its messages were committed");
  }

  @Test
  void aFixedStartIsCommittedAtOnce() throws Exception {
    send(0, "a", "b");
    send(1, "x", "y");
    group().start(Position.offset(1)).commitInterval(Duration.ofHours(1)).build();
    await(() -> committed(0) == 1 && committed(1) == 1);
  }

  @Test
  void aSeekPastFinishedMessagesKeepsThem() {
    var future = new Position.Time(Instant.now().plusSeconds(3600));
    long finished = 0;
    for (Position to : List.of(Position.LATEST, future)) {
      send(0, "a");
      try (GroupConsumer consumer = group().commitInterval(Duration.ofHours(1)).build()) {
        ConsumerRecord record = consumer.poll(1, TIMEOUT).get(0);
        consumer.markProcessed(record);
        consumer.seek(record.partition(), to);
      }
      assertThat(committed(0)).as("after a seek to %s", to).isEqualTo(++finished);
    }
  }

  @Test
  void aCommitDoesNotCoverAHandlerThatOutlastedTheClose() throws Exception {
    send(0, "finished", "running");
    GroupConsumer consumer = group().autoMark(false).build();
    var started = new CountDownLatch(2);
    var finish = new CountDownLatch(1);
    Handler<ConsumerRecord> handler =
        record -> {
          started.countDown();
          if (record.offset() == 1) {
            finish.await();
          }
        };
    var handling = start(() -> consumer.handle(handler));
    started.await();
    consumer.close(Duration.ZERO);
    consumer.commit();
    finish.countDown();
    handling.join();
    assertThat(committed(0)).isOne();
  }

  @Test
  void aHandlerThatClosesItsConsumerCanCommitItsMessage() throws Exception {
    send(0, "a");
    GroupConsumer consumer = group().build();
    consumer.handle(
        record -> {
          consumer.close();
          consumer.ack(record);
          consumer.commit();
        });
    assertThat(committed(0)).isOne();
  }

  @Test
  void aHandlerCannotCommitBeforeItAcks() {
    send(0, "a");
    GroupConsumer consumer = group().build();
    assertThatThrownBy(() -> consumer.handle(record -> consumer.commit()))
        .hasMessageContaining("offset 0 was not acked before its handler's commit");
    assertThat(committed(0)).isZero();
    assertThat(consumer.poll(1, TIMEOUT).get(0).text()).isEqualTo("a");
  }

  @Test
  void aCloseThatStopsWaitingWarns() throws Exception {
    send(0, "a");
    GroupConsumer consumer = group().build();
    consumer.poll(1, TIMEOUT);
    start(() -> consumer.close(Duration.ZERO)).join();
    warnings.await("closing before its messages were processed");
  }
}
