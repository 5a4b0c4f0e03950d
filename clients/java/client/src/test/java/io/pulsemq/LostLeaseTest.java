package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Lane;
import io.pulsemq.queue.JobCall;
import io.pulsemq.queue.Overdue;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.queue.QueueMessage;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that a worker reports whatever ends a running job's lease. */
class LostLeaseTest extends GroupFixture {
  private static final String WARNING = "lost its lease, and may run again: ";

  private QueueConsumer.Builder worker() {
    send(0, "job");
    return client.newQueueConsumer(topic).topics(topic);
  }

  @Test
  void theEndOfTheLastLeaseIsLogged() throws Exception {
    var builder = worker().ackTimeout(Duration.ofSeconds(2)).handleTimeout(Duration.ofMillis(1));
    builder.build().poll(1, TIMEOUT);
    warnings.await(WARNING + "it outlasted the handleTimeout");
    assertThat(Thread.interrupted()).as("the polling thread was interrupted").isFalse();
  }

  @Test
  void aJobThatOutlastsTheHandleTimeoutCanFinishWithinItsLease() throws Exception {
    QueueConsumer worker =
        worker().ackTimeout(Duration.ofHours(1)).handleTimeout(Duration.ofMillis(1)).build();
    var acked = new CompletableFuture<Boolean>();
    Handler<QueueMessage> handler =
        job -> {
          try {
            await(() -> Overdue.is(job));
            job.ack().get();
            acked.complete(!Thread.currentThread().isInterrupted());
          } finally {
            acked.complete(false);
          }
        };
    start(() -> worker.handle(handler));
    assertThat(acked).succeedsWithin(TIMEOUT).as("finished without an interrupt").isEqualTo(true);
    assertThat(warnings.lines()).noneMatch(line -> line.contains(WARNING));
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aReconnectReclaimsTheLastLease(boolean inHandler) throws Exception {
    QueueConsumer worker =
        worker()
            .concurrency(2)
            .ackTimeout(Duration.ofHours(1))
            .handleTimeout(Duration.ofMillis(1))
            .build();
    QueueMessage job = worker.poll(1, TIMEOUT).get(0);
    if (inHandler) {
      JobCall.run(List.of(job), () -> reconnectWhileOverdue(worker, job));
    } else {
      reconnectWhileOverdue(worker, job);
    }
  }

  private Void reconnectWhileOverdue(QueueConsumer worker, QueueMessage job) throws Exception {
    await(() -> Overdue.is(job));
    var field = MqClient.class.getDeclaredField("cluster");
    field.setAccessible(true);
    var route = ((Cluster) field.get(client)).leader(job.record().partition(), Lane.CONSUME).get();
    route.connection().close(new IOException("the test cut the connection"));
    send(0, "next");
    assertThat(worker.poll(1, TIMEOUT).get(0).text()).isEqualTo("next");
    return job.ack().get();
  }

  @Test
  void aHandlerIsNotInterruptedBeforeItsLeaseEnds() {
    QueueConsumer worker = worker().handleTimeout(Duration.ofMillis(1)).build();
    var lease = Duration.ofSeconds(2);
    var ran = new CompletableFuture<Duration>();
    Handler<QueueMessage> handler =
        job -> {
          long start = System.nanoTime();
          try {
            job.extend(lease);
            new CountDownLatch(1).await();
          } finally {
            ran.complete(Duration.ofNanos(System.nanoTime() - start));
          }
        };
    start(() -> worker.handle(handler));
    assertThat(ran).succeedsWithin(TIMEOUT).matches(time -> time.compareTo(lease) >= 0);
  }

  @Test
  void aCloseThatTimesOutInterruptsAHandlerInItsLastLease() throws Exception {
    QueueConsumer worker =
        worker().ackTimeout(Duration.ofHours(1)).handleTimeout(Duration.ofMillis(1)).build();
    var overdue = new CompletableFuture<Void>();
    Handler<QueueMessage> handler =
        job -> {
          await(() -> Overdue.is(job));
          overdue.complete(null);
          new CountDownLatch(1).await();
        };
    var loop = start(() -> worker.handle(handler));
    assertThat(overdue).succeedsWithin(TIMEOUT);
    worker.close(Duration.ofMillis(1));
    assertThat(loop).succeedsWithin(TIMEOUT);
  }

  /** A handler may throw the interrupt, or restore the flag and return with its work undone. */
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void theHandleTimeoutInterruptsOnlyItsJobAndUsesAnAttempt(boolean swallow) throws Exception {
    QueueConsumer worker =
        worker().ackTimeout(Duration.ofSeconds(2)).handleTimeout(Duration.ofMillis(500)).build();
    var retried = new CompletableFuture<Boolean>();
    Handler<QueueMessage> handler =
        job -> {
          if (job.attempt() > 1) {
            retried.complete(Thread.currentThread().isInterrupted());
            return;
          }
          try {
            new CountDownLatch(1).await();
          } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            if (!swallow) {
              throw e;
            }
          }
        };
    start(() -> worker.handle(handler));
    assertThat(retried).succeedsWithin(TIMEOUT).as("the retry was interrupted").isEqualTo(false);
    warnings.await("interrupting a handler");
  }

  @Test
  void aRejectedOutcomeIsLogged() throws Exception {
    var worker =
        worker().handleTimeout(Duration.ofMillis(1)).ackTimeout(Duration.ofMillis(500)).build();
    var job = worker.poll(1, TIMEOUT).get(0);
    worker.poll(1, TIMEOUT).get(0).ack().join();
    job.nack();
    warnings.await("LEASE_LOST");
  }

  @Test
  void theDeadlineOfACloseInterruptsAndReleasesAJob() throws Exception {
    QueueConsumer worker = worker().build();
    var started = new CountDownLatch(1);
    var loop =
        start(
            () ->
                worker.handle(
                    job -> {
                      started.countDown();
                      new CountDownLatch(1).await();
                    }));
    started.await();
    worker.close(Duration.ofMillis(1));
    assertThat(loop).succeedsWithin(TIMEOUT);
    warnings.await(WARNING + "the worker's close timed out");
    assertThat(client.queueConsumer(topic, topic).poll(1, TIMEOUT).get(0).attempt()).isOne();
  }
}
