package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.internal.Deadline;
import io.pulsemq.producer.Producer;
import io.pulsemq.reply.Requester;
import io.pulsemq.test.TestBroker;
import io.pulsemq.test.TestBrokerExtension;
import java.lang.management.ManagementFactory;
import java.lang.ref.ReferenceQueue;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that the work for each operation is bounded at any count, and that none is retained. */
@ExtendWith(TestBrokerExtension.class)
class GrowthTest {
  private static final Duration TIMEOUT = Duration.ofMinutes(1);

  private final String topic = UUID.randomUUID().toString();
  private final List<WeakReference<?>> finished = new ArrayList<>();
  private final ReferenceQueue<Object> collected = new ReferenceQueue<>();
  private MqClient client;

  @BeforeEach
  void connect(TestBroker broker) {
    client = MqClient.connect(broker.address());
    client.admin().createTopic(topic, 1);
  }

  @AfterEach
  void close() {
    client.close();
  }

  @ParameterizedTest
  @ValueSource(ints = {20, 200})
  void aWaitingSendWakesOnlyAFewTimes(int count) throws InterruptedException {
    var builder = client.newProducer().topic(topic).bufferRecords(1);
    Producer producer = builder.deliveryTimeout(Duration.ofHours(1)).build();
    var waits = new AtomicLong();
    var threads = ManagementFactory.getThreadMXBean();
    Runnable send =
        () -> {
          producer.send("value");
          long id = Thread.currentThread().threadId();
          waits.addAndGet(threads.getThreadInfo(id).getWaitedCount());
        };
    List<Thread> senders = Stream.generate(() -> new Thread(send)).limit(count).toList();
    senders.forEach(Thread::start);
    for (Thread sender : senders) {
      sender.join();
    }
    producer.flush();
    assertThat(client.admin().offset(new Partition(topic, 0), Position.LATEST)).isEqualTo(count);
    assertThat(waits).as("wakeups of all senders").hasValueLessThan(12L * count);
  }

  @ParameterizedTest
  @ValueSource(ints = {10, 100})
  void unclosedProducersLeaveNoThreadsOrMemory(int count) throws InterruptedException {
    Set<Thread> before = Thread.getAllStackTraces().keySet();
    for (int i = 0; i < count; i++) {
      // A producer's timer, exit hook and buffer all keep its settings reachable.
      client.newProducer().linger(track(Duration.ofMillis(2))).topic(topic).build().send("").join();
    }
    awaitProducerThreads(before);
    awaitCollection();
  }

  @Test
  void anIdleProducerIsStillFlushedAndClosedWithItsClient() throws InterruptedException {
    Set<Thread> before = Thread.getAllStackTraces().keySet();
    Producer reused = client.producer(topic);
    Producer idle = client.producer(topic);
    reused.send("first").join();
    awaitProducerThreads(before);
    var second = reused.send("second");
    client.close();
    assertThat(second).isCompleted();
    assertThatThrownBy(idle.send("late")::join).hasMessageContaining("closed");
  }

  @ParameterizedTest
  @ValueSource(ints = {10, 100})
  void timedOutAndCanceledRequestsLeaveNoMemory(int count) throws InterruptedException {
    client.admin().createTopic(topic + ".replies", 1);
    try (Requester requester = client.requester(topic + ".replies")) {
      for (int i = 0; i < count; i++) {
        requester.request(topic, track(new byte[1]), int.class, Duration.ofHours(1)).cancel(true);
        assertThatThrownBy(
                requester.request(topic, track(new byte[1]), int.class, Duration.ofMillis(1))::join)
            .hasCauseInstanceOf(MqException.class);
      }
      awaitCollection();
    }
  }

  @ParameterizedTest
  @ValueSource(ints = {10, 100})
  void interruptedPollsLeaveNoMemory(int count) throws InterruptedException {
    var consumer = client.consumer(topic, Position.EARLIEST);
    var worker = client.queueConsumer(topic, topic);
    for (int i = 0; i < count; i++) {
      interrupt(() -> consumer.poll(1, TIMEOUT));
      interrupt(() -> worker.poll(1, TIMEOUT));
    }
    awaitCollection();
  }

  private void interrupt(Runnable poll) throws InterruptedException {
    var task = new FutureTask<>(poll, null);
    Thread thread = track(new Thread(task));
    thread.start();
    thread.interrupt();
    thread.join();
    assertThatThrownBy(task::get).hasMessageContaining("interrupted");
  }

  private <T> T track(T object) {
    finished.add(new WeakReference<>(object, collected));
    return object;
  }

  private void awaitCollection() throws InterruptedException {
    Deadline deadline = Deadline.after(TIMEOUT);
    while (!finished.isEmpty() && !deadline.passed()) {
      System.gc();
      collected.remove(200);
      finished.removeIf(reference -> reference.refersTo(null));
    }
    assertThat(finished).as("objects that are still reachable").isEmpty();
  }

  private static void awaitProducerThreads(Set<Thread> before) throws InterruptedException {
    for (Thread thread : Thread.getAllStackTraces().keySet()) {
      if (thread.getName().matches("pulsemq-(producer|results)") && !before.contains(thread)) {
        thread.join(TIMEOUT.toMillis());
        assertThat(thread.isAlive()).as("whether %s is running", thread).isFalse();
      }
    }
  }
}
