package io.pulsemq;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.producer.FlushException;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendException;
import io.pulsemq.producer.SendResult;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.test.TestBroker;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Named;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that a handler's message is finished only when the handler's sends are stored. */
class HandlerSendsTest extends GroupFixture {
  private final CompletableFuture<Integer> released = new CompletableFuture<>();

  /** Returns a producer whose keyed sends wait until the test releases them. */
  private Producer heldProducer() {
    String out = topic + ".out";
    client.admin().createTopic(out, 1);
    return client.newProducer().topic(out).partitioner((key, count) -> released.join()).build();
  }

  private void assertSendFails(CompletableFuture<Void> loop) throws InterruptedException {
    await(() -> loop.isDone() || committed(0) > 0);
    assertThat(committed(0)).isZero();
    assertThatThrownBy(loop::join).hasCauseInstanceOf(SendException.class);
  }

  /** Waits for a commit that starts after this call, by watching the other partition. */
  private void awaitPeriodicCommit() throws InterruptedException {
    send(1, "other");
    await(() -> committed(1) == 1);
  }

  @Test
  void aFailedSendEndsAGroupsHandlersAndIsReportedOnce() {
    send(0, "a");
    Producer missing = client.producer("missing");
    GroupConsumer consumer = group().build();
    assertThatThrownBy(() -> consumer.handle(record -> missing.send("result")))
        .isInstanceOf(SendException.class);
    missing.flush();
    assertThat(consumer.poll(1, TIMEOUT).get(0).text()).isEqualTo("a");
    assertThat(committed(0)).isZero();
  }

  @Test
  void aTimeoutOnItsFutureDoesNotEndASend() throws Exception {
    send(0, "a", "b");
    Producer held = heldProducer();
    GroupConsumer consumer = group().build();
    var calls = new CountDownLatch(2);
    Handler<ConsumerRecord> handler =
        record -> {
          if (record.partition().number() == 0) {
            held.send("key", "result").completeOnTimeout(null, 1, MILLISECONDS).join();
            calls.countDown();
          }
        };
    start(() -> consumer.handle(handler));
    calls.await();
    awaitPeriodicCommit();
    assertThat(committed(0)).isZero();
    released.complete(0);
    await(() -> committed(0) == 2);
  }

  static List<Named<Handler<CompletableFuture<SendResult>>>> waysToGiveUp() {
    return List.of(
        Named.of("a callback", sent -> sent.whenComplete((result, error) -> {})),
        Named.of("a fallback", sent -> sent.exceptionally(error -> null)),
        Named.of("a timeout", sent -> catchThrowable(sent.orTimeout(1, MILLISECONDS)::join)),
        Named.of("a default", sent -> sent.completeOnTimeout(null, 1, MILLISECONDS).join()),
        Named.of("a race", sent -> sent.acceptEither(completedFuture(null), result -> {}).join()));
  }

  @ParameterizedTest
  @MethodSource("waysToGiveUp")
  void aPendingSendFailsItsCallWhateverIsAttached(Handler<CompletableFuture<SendResult>> giveUp)
      throws Exception {
    send(0, "a", "b");
    Producer held = heldProducer();
    GroupConsumer consumer = group().build();
    Handler<ConsumerRecord> handler =
        record -> {
          if (record.offset() == 0) {
            giveUp.handle(held.send("key", "result"));
          } else {
            released.completeExceptionally(new IllegalStateException("no partition"));
          }
        };
    var loop = start(() -> consumer.handle(handler));
    assertSendFails(loop);
  }

  @Test
  void aTimedOutWaitDoesNotReceiveAnErrorThatComesWhileTheHandlerRuns() throws Exception {
    send(0, "a");
    Producer held = heldProducer();
    GroupConsumer consumer = group().build();
    Handler<ConsumerRecord> handler =
        record -> {
          var sent = held.send("key", "result");
          sent.copy().orTimeout(1, MILLISECONDS).exceptionally(timeout -> null).join();
          released.completeExceptionally(new IllegalStateException("no partition"));
          await(sent::isDone);
        };
    assertSendFails(start(() -> consumer.handle(handler)));
  }

  static List<Named<Handler<CompletableFuture<SendResult>>>> waysToReceive() {
    return List.of(
        Named.of("join", sent -> catchThrowable(sent::join)),
        Named.of("get on a stage", sent -> catchThrowable(sent.thenRun(() -> {})::get)),
        Named.of("handle", sent -> sent.handle((result, error) -> null).join()),
        Named.of("exceptionally", sent -> sent.exceptionally(error -> null).join()));
  }

  @ParameterizedTest
  @MethodSource("waysToReceive")
  void anErrorThatTheHandlerHasReceivedDoesNotFailIt(Handler<CompletableFuture<SendResult>> receive)
      throws Exception {
    send(0, "a");
    Producer missing = client.producer("missing");
    GroupConsumer consumer = group().build();
    var loop = start(() -> consumer.handle(record -> receive.handle(missing.send("result"))));
    await(() -> loop.isDone() || committed(0) == 1);
    assertThat(loop).isNotDone();
    missing.flush();
  }

  @Test
  void anInterceptorDoesNotReceiveAnErrorForTheHandler(TestBroker broker) {
    send(0, "a");
    var observer =
        new Interceptor() {
          @Override
          public ProducerRecord onSend(ProducerRecord record, CompletionStage<SendResult> result) {
            result.whenComplete((stored, error) -> released.complete(0));
            return record;
          }
        };
    try (var observed = MqClient.builder(broker.address()).interceptor(observer).connect()) {
      GroupConsumer consumer = group().build();
      Handler<ConsumerRecord> handler =
          record -> {
            observed.producer("missing").send("result");
            released.join();
          };
      assertThatThrownBy(() -> consumer.handle(handler)).isInstanceOf(SendException.class);
    }
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aCommitWaitsForTheCallsThatHaveReturned(boolean onlyMarked) throws Exception {
    send(0, "a", "b");
    Producer held = heldProducer();
    GroupConsumer consumer = group().commitInterval(Duration.ofHours(1)).build();
    var second = new CompletableFuture<Void>();
    Handler<ConsumerRecord> handler =
        record -> {
          if (record.offset() == 0) {
            held.send("key", "result");
          } else {
            second.complete(null);
            new CountDownLatch(1).await();
          }
        };
    start(() -> consumer.handle(handler));
    second.join();
    var committer = new Thread(onlyMarked ? consumer::commitMarked : consumer::commit);
    committer.start();
    await(() -> !committer.isAlive() || committer.getState() == Thread.State.TIMED_WAITING);
    released.complete(0);
    committer.join();
    assertThat(committed(0)).isOne();
  }

  @Test
  void aSendsCallbackCanCommit() throws Exception {
    send(0, "a", "b");
    Producer held = heldProducer();
    GroupConsumer consumer = group().autoMark(false).commitInterval(Duration.ofHours(1)).build();
    Handler<ConsumerRecord> handler =
        record -> {
          held.send("key", "result")
              .thenRun(() -> consumer.ack(record))
              .thenRun(consumer::commitMarked);
          if (record.offset() == 1) {
            released.complete(0);
          }
        };
    start(() -> consumer.handle(handler));
    await(() -> committed(0) == 2);
  }

  @Test
  void aTransactionWaitsForTheSendsOfEarlierCalls() throws Exception {
    send(0, "a", "b");
    Producer held = heldProducer();
    GroupConsumer consumer = group().build();
    var second = new CompletableFuture<Thread>();
    Handler<ConsumerRecord> handler =
        record -> {
          if (record.offset() == 0) {
            held.send("key", "result");
          } else {
            second.complete(Thread.currentThread());
            client.transact(tx -> tx.ack(consumer, record));
          }
        };
    var loop = start(() -> consumer.handle(handler));
    await(() -> loop.isDone() || second.join().getState() == Thread.State.TIMED_WAITING);
    released.complete(0);
    await(() -> loop.isDone() || committed(0) == 2);
    assertThat(loop).isNotDone();
  }

  @Test
  void aJobWhoseSendFailsIsRetried() {
    send(0, "a");
    Producer missing = client.producer("missing");
    QueueConsumer worker = client.queueConsumer(topic, topic);
    var retried = new CompletableFuture<Void>();
    start(
        () ->
            worker.handle(
                job -> {
                  if (job.attempt() == 1) {
                    missing.send("result");
                  } else {
                    retried.complete(null);
                  }
                }));
    assertThat(retried).succeedsWithin(TIMEOUT);
    missing.flush();
  }

  @Test
  void aFailedSendStaysWithItsProducerIfTheHandlerHasAcked() {
    send(0, "a");
    Producer missing = client.producer("missing");
    QueueConsumer worker = client.queueConsumer(topic, topic);
    worker.handle(
        job -> {
          missing.send("result");
          job.ack();
          worker.close();
        });
    assertThatThrownBy(missing::flush).isInstanceOf(FlushException.class);
  }

  @Test
  void aWorkerWithOneThreadDoesNotWaitForEachSend() throws Exception {
    send(0, "a", "b", "c");
    Producer held = heldProducer();
    QueueConsumer worker = client.queueConsumer(topic, topic);
    var calls = new CountDownLatch(3);
    start(
        () ->
            worker.handle(
                job -> {
                  held.send("key", "result");
                  calls.countDown();
                }));
    calls.await();
    assertThat(committed(0)).isZero();
    released.complete(0);
    worker.close();
    assertThat(committed(0)).isEqualTo(3);
  }

  @Test
  void lateSendsDoNotFinishMessagesThatWerePutBack() {
    client.transact(
        tx ->
            List.of("a", "b")
                .forEach(text -> tx.send(ProducerRecord.of(topic, text).withPartition(0))));
    Producer held = heldProducer();
    GroupConsumer consumer = group().build();
    var failure = new IllegalStateException("the second call failed");
    Handler<List<ConsumerRecord>> handler =
        batch -> {
          if (batch.getFirst().offset() == 0) {
            held.send("key", "result");
            consumer.putBack(batch.subList(1, batch.size()));
          } else {
            released.complete(0);
            await(() -> committed(0) > 0);
            throw failure;
          }
        };
    assertThatThrownBy(() -> consumer.handleBatches(2, handler)).isSameAs(failure);
    consumer.close();
    assertThat(committed(0)).isOne();
  }

  @ParameterizedTest
  @CsvSource({"true,false", "false,false", "true,true", "false,true"})
  void aSeekLeavesAnEarlierMessageToItsSends(boolean stored, boolean backFirst) throws Exception {
    send(0, "a", "b");
    Producer held = heldProducer();
    GroupConsumer consumer = group().build();
    var calls = new CountDownLatch(2);
    Handler<ConsumerRecord> handler =
        record -> {
          if (record.partition().number() == 1) {
            return;
          }
          if (record.offset() == 0) {
            held.send("key", "result");
            return;
          }
          if (calls.getCount() == 2) {
            if (backFirst) {
              consumer.seek(record.partition(), Position.offset(0));
            }
            consumer.seek(record.partition(), Position.offset(1));
          }
          calls.countDown();
        };
    var loop = start(() -> consumer.handle(handler));
    calls.await();
    awaitPeriodicCommit();
    assertThat(committed(0)).isZero();
    if (stored) {
      released.complete(0);
      await(() -> committed(0) == 2);
    } else {
      released.completeExceptionally(new IllegalStateException("no partition"));
      assertThatThrownBy(loop::join).hasCauseInstanceOf(SendException.class);
      assertThat(consumer.poll(1, TIMEOUT).getFirst().text()).isEqualTo("a");
    }
  }
}
