package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.PartitionException;
import io.pulsemq.producer.ProducerRecord;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Tests the handler loop, with calls that last until the test ends them. */
class GroupHandlerTest extends GroupFixture {
  private static final Exception FAILURE = new IOException("the database is down");

  private final BlockingQueue<Call> calls = new LinkedBlockingQueue<>();

  private record Call(
      String text, CompletableFuture<Void> result, CompletableFuture<Void> interrupted) {
    void succeed() {
      result.complete(null);
    }

    void fail() {
      result.completeExceptionally(FAILURE);
    }
  }

  /** Ignores interrupts, as a handler that is blocked in a socket does. */
  private void block(ConsumerRecord record) throws Exception {
    var call = new Call(record.text(), new CompletableFuture<>(), new CompletableFuture<>());
    calls.add(call);
    while (true) {
      try {
        call.result.get();
        return;
      } catch (InterruptedException e) {
        call.interrupted.complete(null);
      } catch (ExecutionException e) {
        throw FAILURE;
      }
    }
  }

  private CompletableFuture<Void> handle(GroupConsumer consumer) {
    return start(() -> consumer.handleBatches(1, batch -> block(batch.get(0))));
  }

  private Call next(String text) throws InterruptedException {
    Call call = calls.take();
    assertThat(call.text).isEqualTo(text);
    return call;
  }

  @Test
  void aFailedBatchIsRedeliveredWhole() throws Exception {
    send(0, "a", "b", "c");
    GroupConsumer consumer = group().build();
    Handler<List<ConsumerRecord>> failing =
        batch -> {
          batch.clear();
          throw FAILURE;
        };
    assertThatThrownBy(() -> consumer.handleBatches(10, failing)).isSameAs(FAILURE);
    consumer.commit();
    assertThat(committed(0)).isZero();
    handle(consumer);
    next("a").succeed();
    next("b").succeed();
    Call last = next("c");
    last.fail();
    consumer.close();
    assertThat(committed(0)).isEqualTo(2);
  }

  @Test
  void batchesHaveOnePartitionInOrderAndRespectTheLimit() throws Exception {
    var producer = client.producer(topic);
    IntStream.range(0, 5000).forEach(i -> producer.send("key" + i, "value"));
    producer.flush();
    GroupConsumer consumer = group().concurrency(3).build();
    long[] next = new long[2];
    var loop =
        start(
            () ->
                consumer.handleBatches(
                    70,
                    batch -> {
                      assertThat(batch).hasSizeBetween(1, 70);
                      int partition = batch.get(0).partition().number();
                      for (ConsumerRecord record : batch) {
                        assertThat(record.partition().number()).isEqualTo(partition);
                        assertThat(record.offset()).isEqualTo(next[partition]++);
                      }
                    }));
    await(() -> loop.isDone() || committed(0) + committed(1) == 5000);
    consumer.close();
    assertThat(loop).succeedsWithin(TIMEOUT);
  }

  @Test
  void aBatchIsFilledFromTheNextStoredBatch() throws Exception {
    for (int i = 0; i < 2; i++) {
      ProducerRecord record = ProducerRecord.of(topic, "v").withPartition(0);
      client.transact(tx -> Collections.nCopies(3, record).forEach(tx::send));
    }
    send(0, "last");
    // A transaction becomes visible shortly after its commit.
    var records = client.consumer(topic, Position.EARLIEST).iterator();
    IntStream.range(0, 7).forEach(i -> records.next());
    GroupConsumer consumer = group().build();
    List<Integer> sizes = new ArrayList<>();
    consumer.handleBatches(
        5,
        batch -> {
          sizes.add(batch.size());
          consumer.close();
        });
    assertThat(sizes).containsExactly(5);
  }

  @Test
  void aSlowPartitionNeitherDelaysAnotherNorIsCommitted() throws Exception {
    send(0, "a", "b");
    GroupConsumer consumer = group().concurrency(2).build();
    var loop = start(() -> consumer.handle(this::block));
    Call slow = next("a");
    send(1, "x", "y");
    next("x").succeed();
    Call failing = next("y");
    consumer.commit();
    assertThat(List.of(committed(0), committed(1))).containsExactly(0L, 1L);
    assertThatThrownBy(() -> consumer.poll(1, TIMEOUT)).isInstanceOf(IllegalStateException.class);
    assertThatThrownBy(() -> consumer.handle(this::block))
        .isInstanceOf(IllegalStateException.class);

    failing.fail();
    assertThat(loop).failsWithin(Duration.ofMillis(300)).withThrowableThat().withNoCause();
    slow.succeed();
    assertThatThrownBy(loop::join).hasCause(FAILURE);
    consumer.close();
    assertThat(List.of(committed(0), committed(1))).containsExactly(1L, 1L);
    assertThat(calls).isEmpty();
  }

  @Test
  void inManualModeACommitCoversOnlyReturnedCalls() throws Exception {
    send(0, "a", "b");
    GroupConsumer consumer = group().autoMark(false).build();
    handle(consumer);
    next("a").succeed();
    Call running = next("b");
    consumer.commit();
    assertThat(committed(0)).isOne();
    running.succeed();
  }

  @Test
  void aCloseWaitsForTheCallAndStartsNoMore() throws Exception {
    send(0, "a", "b");
    GroupConsumer consumer = group().build();
    var loop = handle(consumer);
    Call running = next("a");
    var closer = new Thread(consumer::close);
    closer.start();
    await(() -> closer.getState() == Thread.State.TIMED_WAITING);
    running.succeed();
    closer.join();
    assertThat(loop).succeedsWithin(TIMEOUT);
    assertThat(committed(0)).isOne();
    assertThat(calls).isEmpty();
  }

  @Test
  void aCallThatOutlastsACloseIsInterruptedAndNeverCommitted() throws Exception {
    send(0, "a");
    GroupConsumer consumer = group().build();
    var loop = handle(consumer);
    Call late = next("a");
    consumer.close(Duration.ZERO);
    assertThat(loop).succeedsWithin(TIMEOUT);
    assertThat(late.interrupted).succeedsWithin(TIMEOUT);
    consumer.commit();
    late.succeed();
    consumer.commit();
    assertThat(committed(0)).isZero();
  }

  @Test
  void aHandlerCanCloseItsConsumer() {
    send(0, "a");
    GroupConsumer consumer = group().build();
    var loop = start(() -> consumer.handleBatches(1, batch -> consumer.close(Duration.ofHours(1))));
    assertThat(loop).succeedsWithin(TIMEOUT);
  }

  @Test
  void anInterruptEndsTheLoopAfterItsCall() throws Exception {
    send(0, "a");
    GroupConsumer consumer = group().build();
    Thread caller = Thread.currentThread();
    assertThatThrownBy(() -> consumer.handleBatches(1, batch -> caller.interrupt()))
        .hasMessageContaining("interrupted");
    assertThat(Thread.interrupted()).isTrue();
    consumer.close();
    assertThat(committed(0)).isOne();
  }

  /** Starts a call for each partition, and then a second consumer, which it returns. */
  private GroupConsumer joinDuringCalls(GroupConsumer consumer) throws InterruptedException {
    send(0, "a");
    send(1, "b");
    await(() -> calls.size() == 2);
    GroupConsumer second = group().build();
    await(() -> consumer.isRebalanceWaiting() || consumer.assignment().size() == 1);
    return second;
  }

  @Test
  void aRebalanceWaitsForACall() throws Exception {
    GroupConsumer consumer = group().concurrency(2).build();
    handle(consumer);
    GroupConsumer second = joinDuringCalls(consumer);
    calls.forEach(Call::succeed);
    await(() -> second.assignment().size() == 1);
    int moved = second.assignment().iterator().next().number();
    send(moved, "later");
    assertThat(second.poll(1, TIMEOUT).get(0).text()).isEqualTo("later");
  }

  @Test
  void aCallThatOutlastsARebalanceIsCanceledAndRepeated() throws Exception {
    // The consumer has the last quarter of the timeout to hand its partition over.
    var consumer = group().concurrency(2).rebalanceTimeout(Duration.ofSeconds(12)).build();
    var loop = handle(consumer);
    String repeated = joinDuringCalls(consumer).poll(1, TIMEOUT).get(0).text();
    warnings.await("moved before its messages were committed");
    for (Call call : calls) {
      if (call.text.equals(repeated)) {
        assertThat(call.interrupted).succeedsWithin(TIMEOUT);
        call.fail();
      } else {
        call.succeed();
      }
    }
    consumer.close();
    assertThat(loop).succeedsWithin(TIMEOUT);
    assertThat(committed(0) + committed(1)).isOne();
  }

  @Test
  void aHungCallLeavesTheGroupAndIsRepeatedWhenItReturns() throws Exception {
    send(0, "a");
    GroupConsumer consumer = group().concurrency(2).pollInterval(Duration.ofSeconds(1)).build();
    handle(consumer);
    Call hung = next("a");
    while (!hung.interrupted.isDone()) {
      consumer.commit();
      Thread.sleep(10);
    }
    warnings.await("a handler did not return in time");
    hung.succeed();
    next("a").succeed();
  }

  private int members() {
    return client.admin().describeGroup(topic).members().size();
  }

  @Test
  void oneHungCallDoesNotBlockItsPartition() throws Exception {
    send(0, "a", "b");
    GroupConsumer consumer = group().concurrency(2).pollInterval(Duration.ofSeconds(2)).build();
    var loop = handle(consumer);
    Call hung = next("a");
    next("a").succeed();
    next("b").succeed();
    await(() -> committed(0) == 2);
    hung.fail();
    send(0, "c");
    next("c").succeed();
    await(() -> committed(0) == 3);
    assertThat(loop).isNotDone();
  }

  @Test
  void aLateReturnNeitherFinishesNorFreesTheNewerCall() throws Exception {
    send(0, "a", "b");
    GroupConsumer consumer = group().concurrency(2).pollInterval(Duration.ofSeconds(4)).build();
    handle(consumer);
    Call hung = next("a");
    Call repeated = next("a");
    hung.succeed();
    // Only the hung call's thread is free to take this message.
    send(1, "x");
    next("x").succeed();
    consumer.commit();
    assertThat(committed(0)).isZero();
    repeated.succeed();
    next("b").succeed();
  }

  @Test
  void anOverdueCallCannotMarkOrAckTheNewerCallsMessage() throws Exception {
    send(0, "a");
    GroupConsumer consumer = group().concurrency(2).pollInterval(Duration.ofSeconds(4)).build();
    var outcome = new CompletableFuture<Throwable>();
    Handler<ConsumerRecord> handler =
        record -> {
          block(record);
          consumer.markProcessed(record);
          outcome.complete(catchThrowable(() -> client.transact(tx -> tx.ack(consumer, record))));
        };
    start(() -> consumer.handle(handler));
    Call hung = next("a");
    Call repeated = next("a");
    hung.succeed();
    assertThat(outcome.join()).hasMessageContaining("outlasted the pollInterval");
    consumer.commit();
    assertThat(committed(0)).isZero();
    repeated.succeed();
  }

  @Test
  void twoHungCallsBlockOnlyTheirPartition() throws Exception {
    send(0, "a");
    GroupConsumer consumer = group().concurrency(3).pollInterval(Duration.ofSeconds(2)).build();
    handle(consumer);
    Call first = next("a");
    next("a");
    warnings.await("until an earlier handler call returns");
    send(1, "x");
    next("x").succeed();
    await(() -> committed(1) == 1);
    assertThat(calls).isEmpty();
    first.succeed();
    Call third = next("a");
    consumer.commit();
    assertThat(committed(0)).isZero();
    third.succeed();
  }

  @Test
  void aConsumerWithoutAFreeThreadStaysOut() throws Exception {
    send(0, "a");
    handle(group().concurrency(2).pollInterval(Duration.ofSeconds(1)).build());
    next("a");
    next("a").interrupted.join();
    await(() -> members() == 0);
    GroupConsumer second = group().build();
    await(() -> second.assignment().size() == 2);
    assertThat(members()).isOne();
    assertThat(calls).isEmpty();
  }

  @Test
  void aFailedLoopThatWaitsForAHungCallLeavesTheGroup() throws Exception {
    send(0, "a");
    var loop = handle(group().concurrency(2).pollInterval(Duration.ofSeconds(2)).build());
    Call hung = next("a");
    next("a").fail();
    await(() -> members() == 0);
    hung.succeed();
    assertThatThrownBy(loop::join).hasCause(FAILURE);
  }

  @Test
  void aHungCallDoesNotCancelAHealthyOne() throws Exception {
    send(0, "a");
    GroupConsumer consumer = group().concurrency(2).pollInterval(Duration.ofSeconds(4)).build();
    handle(consumer);
    Call hung = next("a");
    // The healthy call starts halfway through the hung one's poll interval.
    assertThat(hung.interrupted).failsWithin(Duration.ofSeconds(2));
    send(1, "x");
    Call healthy = next("x");
    hung.interrupted.join();
    healthy.succeed();
    await(() -> committed(1) == 1 || healthy.interrupted.isDone() || !calls.isEmpty());
    assertThat(healthy.interrupted).isNotDone();
    assertThat(committed(1)).isOne();
  }

  @Test
  void theLoopOutlastsAGapAndADeletedTopic() throws Exception {
    send(0, "a", "b", "c");
    try (GroupConsumer first = group().build()) {
      first.poll(1, TIMEOUT);
      first.commit();
    }
    client.admin().deleteRecords(new Partition(topic, 0), 2);
    GroupConsumer consumer = group().build();
    handle(consumer);
    next("c").succeed();
    client.admin().deleteTopic(topic);
    await(() -> consumer.assignment().isEmpty());
    client.admin().createTopic(topic, 2);
    send(0, "new");
    next("new").succeed();
  }

  @Test
  void aPartitionThatNeedsASeekEndsTheLoop() {
    GroupConsumer consumer = group().start(Position.offset(5)).reset(null).build();
    assertThatThrownBy(handle(consumer)::join).hasCauseInstanceOf(PartitionException.class);
  }

  @Test
  void anAbortedTransactionRepeatsItsMessage() throws Exception {
    send(0, "a", "b");
    GroupConsumer consumer = group().concurrency(2).build();
    Handler<ConsumerRecord> handler =
        record -> {
          try {
            client.transact(
                tx -> {
                  tx.ack(consumer, record);
                  block(record);
                });
          } catch (IOException expected) {
            // The transaction was aborted.
          }
        };
    start(() -> consumer.handle(handler));
    next("a").fail();
    next("a").succeed();
    next("b").succeed();
    await(() -> committed(0) == 2);
  }

  @Test
  void inManualModeOnlyAnAckOrACommitStoresAHandlersProgress() throws Exception {
    send(0, "a", "b", "c");
    GroupConsumer consumer = group().autoMark(false).build();
    List<ConsumerRecord> rows = new ArrayList<>();
    consumer.handle(
        record -> {
          rows.add(record);
          if (rows.size() == 3) {
            consumer.ack(List.of(rows.getFirst(), record));
            consumer.close();
          }
        });
    assertThat(committed(0)).isOne();
    consumer.commitMarked();
    assertThat(committed(0)).isOne();
    consumer.commit();
    assertThat(committed(0)).isEqualTo(3);
  }
}
