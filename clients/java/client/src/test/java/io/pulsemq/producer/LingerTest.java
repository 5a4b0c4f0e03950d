package io.pulsemq.producer;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.MqClient;
import io.pulsemq.internal.FakeCluster;
import io.pulsemq.internal.FakeCluster.Request;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.Failure;
import io.pulsemq.protocol.ProduceRequest;
import io.pulsemq.protocol.ProduceResponse;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class LingerTest {
  private static final long MILLISECOND = 1_000_000;
  private static final ProduceResponse STORED = new ProduceResponse(0, -1, 0, 0, false);

  private long now;
  private final Linger linger = new Linger(Duration.ofMillis(10), () -> now, (delay, task) -> {});
  private final List<Sender> senders = Stream.generate(Sender::new).limit(128).toList();
  private int requests;

  /** A partition on the fake clock, whose acks take 1 ms. */
  private final class Sender {
    final Linger.Entry entry = linger.add(this::send);
    long opened = -1;
    long ackAt = -1;
    boolean hasLeader = true;

    void add() {
      opened = opened < 0 ? now : opened;
      send();
    }

    void send() {
      if (hasLeader && opened >= 0 && entry.isDue(opened, ackAt < 0)) {
        requests++;
        opened = -1;
        ackAt = now + MILLISECOND;
        entry.setBusy(true);
      }
    }

    void tick() {
      if (now == ackAt) {
        ackAt = -1;
        entry.setBusy(false);
        send();
        linger.sendOldest();
      } else if (now == opened + 10 * MILLISECOND) {
        send();
        assertThat(opened).as("the open batch after its linger").isEqualTo(-1);
      }
    }
  }

  @Test
  void keyedMessagesFormBatches() {
    var random = new Random(1);
    for (; now < 1000 * MILLISECOND; now += MILLISECOND / 100) {
      senders.forEach(Sender::tick);
      senders.get(random.nextInt(senders.size())).add();
    }
    linger.flush(now);
    assertThat(100_000.0 / requests).as("messages per request").isGreaterThanOrEqualTo(7);
  }

  @Test
  void onlyTheDefaultLingerGrowsWithTheBusyPartitions() {
    var growing = new Linger(null, () -> now, (delay, task) -> {});
    growing.setPending(100_000);
    List<Long> millis = new ArrayList<>();
    for (int more : List.of(4, 76, 920)) {
      for (int i = 0; i < more; i++) {
        Stream.of(growing, linger).forEach(each -> each.add(() -> {}).setBusy(true));
      }
      millis.add(growing.nanos() / MILLISECOND);
    }
    assertThat(millis).containsExactly(1L, 10L, 25L);
    growing.setPending(500);
    assertThat(growing.nanos()).isEqualTo(2 * MILLISECOND);
    assertThat(linger.nanos()).isEqualTo(10 * MILLISECOND);
  }

  @Test
  void oneTimerServesAllPartitions() {
    List<Runnable> timers = new ArrayList<>();
    var shared = new Linger(Duration.ofNanos(1000), () -> now, (delay, task) -> timers.add(task));
    for (; now < 1000; now++) {
      shared.add(() -> requests++).isDue(now, false);
    }
    for (int expected : List.of(500, 1000)) {
      assertThat(timers).hasSize(1);
      now = 999 + expected;
      timers.remove(0).run();
      assertThat(requests).isEqualTo(expected);
    }
    assertThat(timers).isEmpty();
  }

  @Test
  void aPartitionWithoutALeaderPassesItsTurnOn() {
    senders.subList(0, 7).forEach(Sender::add);
    assertThat(requests).isEqualTo(4);
    senders.get(4).hasLeader = false;
    now += MILLISECOND;
    senders.get(0).tick();
    assertThat(senders.get(5).ackAt).isPositive();
    assertThat(requests).isEqualTo(5);
  }

  @Test
  void theOldestBatchIsSentWhenARequestEnds() throws Exception {
    try (var cluster = new FakeCluster();
        var client = MqClient.connect(cluster.address(1))) {
      Producer producer = client.newProducer().linger(Duration.ofHours(1)).batchRecords(2).build();
      for (int i = 0; i < 8; i++) { // A lone message never waits.
        var result = send(producer, i);
        expect(cluster, i).respond(STORED::write);
        result.join();
      }
      List<Request> open = new ArrayList<>();
      for (int i = 0; i < 4; i++) {
        send(producer, i);
        open.add(expect(cluster, i));
      }
      Stream.of(5, 4, 0, 3, 3).forEach(partition -> send(producer, partition));
      open.add(expect(cluster, 3)); // A full batch never waits.

      open.remove(0).respond(STORED::write);
      open.add(expect(cluster, 5));
      open.remove(0).fail(new Failure(Code.INVALID_REQUEST.number, ""));
      open.add(expect(cluster, 4));

      send(producer, 2);
      var flushed = CompletableFuture.runAsync(producer::flush);
      open.add(expect(cluster, 0));
      open.add(expect(cluster, 2));

      // Requests that end with their connection no longer count as in flight.
      cluster.on(Command.PRODUCE, request -> request.respond(STORED::write));
      open.get(0).socket().close();
      assertThatThrownBy(flushed::join).hasMessageContaining("1 send has failed");
      send(producer, 7).join();
    }
  }

  private static CompletableFuture<SendResult> send(Producer producer, int partition) {
    return producer.send(ProducerRecord.of("t", "value").withPartition(partition));
  }

  private static Request expect(FakeCluster cluster, int partition) throws InterruptedException {
    Request request = cluster.next(Command.PRODUCE);
    assertThat(request.read(ProduceRequest::read).partition()).isEqualTo(partition);
    return request;
  }
}
