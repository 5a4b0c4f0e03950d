package io.pulsemq.consumer;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.Compression;
import io.pulsemq.MqClient;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.internal.FakeCluster;
import io.pulsemq.internal.FakeCluster.Request;
import io.pulsemq.internal.batch.BatchWriter;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.DeliverPush;
import io.pulsemq.protocol.Failure;
import io.pulsemq.protocol.FetchRequest;
import io.pulsemq.protocol.FetchResponse;
import io.pulsemq.protocol.SubscribePartition;
import io.pulsemq.protocol.SubscribeRequest;
import io.pulsemq.protocol.SubscribeResponse;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests how a default consumer moves between fetching and its subscription. */
class CaughtUpTest {
  private static final Duration TIMEOUT = Duration.ofMinutes(1);
  private static final Partition FIRST = new Partition("t", 0);
  private static final int VALUE_BYTES = 1000;

  private final FakeCluster cluster = new FakeCluster();
  private final MqClient client = MqClient.builder(cluster.address(1)).build();
  private Request subscription;

  @AfterEach
  void close() throws IOException {
    client.close();
    cluster.close();
  }

  @ParameterizedTest
  @CsvSource({"1000, 1000000", "1000000, 2000"})
  void aFullPartitionKeepsThePushesInTransit(int fetchBytes, int bufferBytes) throws Exception {
    var consumer = client.newConsumer().fetchBytes(fetchBytes).bufferBytes(bufferBytes).build();
    SubscribePartition added = subscribe(consumer);
    push(added, 0);
    push(added, 1);
    Request removal = cluster.next(Command.SUBSCRIBE);
    assertThat(removal.read(SubscribeRequest::read).add()).isEmpty();
    push(added, 2);
    removal.respond(new SubscribeResponse(subscription.id(), List.of())::write);
    assertThat(Stream.generate(consumer.iterator()::next).limit(3).map(ConsumerRecord::offset))
        .containsExactly(0L, 1L, 2L);
    nextFetch(3);
  }

  @Test
  void aPauseKeepsThePrefetchedRecords() throws Exception {
    var consumer = client.newConsumer().build();
    SubscribePartition added = subscribe(consumer);
    consumer.pause(FIRST);
    push(added, 0);
    assertThat(nextChange().add()).isEmpty();
    assertThat(consumer.poll(1, Duration.ZERO)).isEmpty();
    consumer.resume(FIRST);
    nextFetch(1);
    assertThat(poll(consumer)).containsExactly(0L);
  }

  @Test
  void aPausedPartitionGivesWayToAnother() throws Exception {
    var consumer = client.newConsumer().bufferBytes(VALUE_BYTES).build();
    push(subscribe(consumer), 0);
    consumer.pause(FIRST);
    while (consumer.lag() == 0) {
      consumer.poll(1, Duration.ofMillis(10));
    }
    consumer.assign(List.of(new Partition("t", 1)), Position.offset(7));
    var polled = CompletableFuture.supplyAsync(() -> poll(consumer));
    respond(nextFetch(7), 8, batch(7));
    assertThat(polled.get()).containsExactly(7L);
  }

  @Test
  void creditReturnsBeforeTheApplicationPolls() throws Exception {
    var consumer = client.newConsumer().bufferBytes(2 * VALUE_BYTES).build();
    SubscribePartition added = subscribe(consumer);
    push(added, 0);
    cluster.next(Command.CREDIT);
    assertThat(poll(consumer)).containsExactly(0L);
  }

  @Test
  void anEmptyBufferAcceptsAnyPush() throws Exception {
    var consumer = client.newConsumer().bufferBytes(1).build();
    push(subscribe(consumer), 0);
    assertThat(poll(consumer)).containsExactly(0L);
    cluster.next(Command.CREDIT);
  }

  @Test
  void aSeekFetchesTheBacklog() throws Exception {
    var consumer = client.newConsumer().build();
    SubscribePartition added = subscribe(consumer);
    consumer.seek(FIRST, Position.offset(5));
    push(added, 9);
    assertThat(nextChange().add()).isEmpty();
    respond(nextFetch(5), 10, batch(5));
    nextFetch(6);
    assertThat(poll(consumer)).containsExactly(5L);
  }

  @Test
  void aLostConnectionLeadsToAFetch() throws Exception {
    var consumer = client.newConsumer().build();
    push(subscribe(consumer), 0);
    assertThat(poll(consumer)).containsExactly(0L);
    subscription.socket().close();
    nextFetch(1);
  }

  @Test
  void tooManySubscriptionsIsRetried() throws Exception {
    catchUp(client.newConsumer().build());
    cluster.next(Command.SUBSCRIBE).fail(new Failure(Code.TOO_MANY_SUBSCRIPTIONS.number, ""));
    nextFetch(0);
  }

  @Test
  void aRejectedRemovalClosesTheSubscription() throws Exception {
    var consumer = client.newConsumer().build();
    subscribe(consumer);
    consumer.unassign(FIRST);
    cluster.next(Command.SUBSCRIBE).fail(new Failure(Code.OVERLOADED.number, ""));
    assertThat(nextChange().close()).isTrue();
  }

  @Test
  void partitionsJoinInOneRequest() throws Exception {
    var consumer = client.consumer("t", Position.offset(0));
    for (int i = 0; i < 8; i++) {
      respond(nextFetch(0), 1, batch(0));
      assertThat(poll(consumer)).hasSize(1);
    }
    assertThat(openSubscription().add()).hasSize(1);
    assertThat(nextChange().add()).hasSize(7);
  }

  private void catchUp(PartitionConsumer consumer) throws InterruptedException {
    consumer.assign(List.of(FIRST), Position.offset(0));
    respond(nextFetch(0), 0, ByteBuffer.allocate(0));
  }

  private SubscribePartition subscribe(PartitionConsumer consumer) throws InterruptedException {
    catchUp(consumer);
    return openSubscription().add().get(0);
  }

  private SubscribeRequest openSubscription() throws InterruptedException {
    subscription = cluster.next(Command.SUBSCRIBE);
    subscription.respond(new SubscribeResponse(subscription.id(), List.of())::write);
    return subscription.read(SubscribeRequest::read);
  }

  private SubscribeRequest nextChange() throws InterruptedException {
    Request request = cluster.next(Command.SUBSCRIBE);
    request.respond(new SubscribeResponse(subscription.id(), List.of())::write);
    return request.read(SubscribeRequest::read);
  }

  private Request nextFetch(long offset) throws InterruptedException {
    Request request = cluster.next(Command.FETCH);
    assertThat(request.read(FetchRequest::read).offset()).isEqualTo(offset);
    assertThat(request.read(FetchRequest::read).maxWaitMs()).isZero();
    return request;
  }

  private static void respond(Request fetch, long end, ByteBuffer batches) {
    fetch.respond(new FetchResponse(1, end, 0, end, false, batches)::write);
  }

  private void push(SubscribePartition to, long offset) {
    var push = new DeliverPush(to.topicId(), 0, to.cookie(), 1, offset + 1, 0, batch(offset));
    subscription.send(Command.DELIVER.number, push::write);
  }

  private static List<Long> poll(PartitionConsumer consumer) {
    return consumer.poll(10, TIMEOUT).stream().map(ConsumerRecord::offset).toList();
  }

  private static ByteBuffer batch(long offset) {
    record Entry(long timestamp, byte[] body) implements BatchWriter.Entry {}
    var entry = new Entry(0, BatchWriter.body(null, new byte[VALUE_BYTES], List.of()));
    return BatchWriter.build(List.of(entry), Compression.NONE, new BatchWriter.Sequence(1, 0, 0))
        .putLong(0, offset);
  }
}
