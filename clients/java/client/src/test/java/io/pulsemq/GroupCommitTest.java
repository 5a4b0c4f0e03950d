package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.RebalanceListener;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.UUID;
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

  /** Returns a consumer with an uncommitted message in each partition, and then a rebalance. */
  private GroupConsumer rebalancingWithUncommitted(GroupConsumer.Builder builder) {
    send(0, "first");
    GroupConsumer consumer = builder.autoMark(false).build();
    consumer.poll(1, TIMEOUT);
    consumer.commit();
    send(0, "a");
    send(1, "b");
    List<ConsumerRecord> records = new ArrayList<>();
    while (records.size() < 2) {
      records.addAll(consumer.poll(2, TIMEOUT));
    }
    group().build();
    return consumer;
  }

  @Test
  void aRebalanceWaitsForAManualCommit() throws Exception {
    GroupConsumer consumer = rebalancingWithUncommitted(group());
    // A poll that waited could span a pause of the JVM, and count as idle.
    for (int i = 0; i < 30; i++) {
      assertThat(consumer.poll(1, Duration.ZERO)).isEmpty();
      Thread.sleep(50);
    }
    consumer.commit();
    assertThat(List.of(committed(0), committed(1))).containsExactly(2L, 1L);
    await(() -> consumer.assignment().size() == 1);
  }

  @Test
  void anIdlePollEndsTheWaitForAManualCommit() throws Exception {
    GroupConsumer consumer = rebalancingWithUncommitted(group());
    start(() -> consumer.poll(1, Duration.ofHours(1)));
    warnings.await("moved before its messages were committed");
  }

  @Test
  void aRebalanceDoesNotWaitForAGroupThatNeverCommits() {
    send(0, "a");
    send(1, "b");
    GroupConsumer consumer = group().autoMark(false).rebalanceTimeout(Duration.ofHours(1)).build();
    consumer.poll(1, TIMEOUT);
    consumer.poll(1, TIMEOUT);
    group().build();
    while (consumer.assignment().size() == 2) {
      assertThat(consumer.poll(1, Duration.ofMillis(50))).isEmpty();
    }
  }

  @Test
  void pollsThatTimeOutAfterASecondEndTheWaitForAManualCommit() {
    GroupConsumer consumer =
        rebalancingWithUncommitted(group().rebalanceTimeout(Duration.ofHours(1)));
    for (int i = 0; i < 10 && consumer.assignment().size() == 2; i++) {
      consumer.poll(1, Duration.ofSeconds(1));
    }
    assertThat(consumer.assignment()).hasSize(1);
  }

  @Test
  void aRebalanceThatWaitsInVainForAManualCommitWarns() throws Exception {
    GroupConsumer consumer =
        rebalancingWithUncommitted(group().rebalanceTimeout(Duration.ofSeconds(4)));
    consumer.poll(1, Duration.ZERO);
    warnings.await("was delayed by messages that were not marked or committed");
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
  void aStoredStartDoesNotDelayARebalance() throws Exception {
    for (Position start :
        List.of(Position.LATEST, new Position.Time(Instant.now()), Position.offset(0))) {
      String name = UUID.randomUUID().toString();
      var builder =
          client
              .newGroupConsumer(name)
              .topics(topic)
              .start(start)
              .autoMark(false)
              .rebalanceTimeout(Duration.ofHours(1));
      try (GroupConsumer first = builder.build()) {
        await(() -> first.assignment().size() == 2);
      }
      assertThat(client.admin().groupOffsets(name)).filteredOn(o -> o.committed() >= 0).hasSize(2);
      send(0, "a");
      send(1, "b");
      try (GroupConsumer consumer = builder.build()) {
        Set<Partition> read = new HashSet<>();
        while (read.size() < 2) {
          consumer.poll(9, TIMEOUT).forEach(record -> read.add(record.partition()));
        }
        builder.build();
        for (int i = 0; i < 200 && consumer.assignment().size() == 2; i++) {
          consumer.poll(9, Duration.ofMillis(50));
        }
        assertThat(consumer.assignment()).as("the partitions with start %s", start).hasSize(1);
      }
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
          consumer.commit();
        });
    assertThat(committed(0)).isOne();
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
