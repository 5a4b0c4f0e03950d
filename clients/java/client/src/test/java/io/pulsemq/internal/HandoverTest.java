package io.pulsemq.internal;

import static io.pulsemq.internal.FakeCluster.OK;
import static io.pulsemq.internal.FakeCluster.TOPIC_ID;
import static io.pulsemq.internal.RedirectTest.redirect;
import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.Compression;
import io.pulsemq.MqClient;
import io.pulsemq.Position;
import io.pulsemq.internal.FakeCluster.Request;
import io.pulsemq.internal.batch.BatchWriter;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.protocol.AssignedPartition;
import io.pulsemq.protocol.AssignedTopic;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.CommitOffsetResponse;
import io.pulsemq.protocol.CommitOffsetResult;
import io.pulsemq.protocol.Failure;
import io.pulsemq.protocol.FetchOffsetsResponse;
import io.pulsemq.protocol.FetchOffsetsResult;
import io.pulsemq.protocol.GroupAssignment;
import io.pulsemq.protocol.JoinGroupResponse;
import io.pulsemq.protocol.LeaseResponse;
import io.pulsemq.protocol.LeasedPush;
import io.pulsemq.protocol.LeasedRange;
import io.pulsemq.protocol.LeaveGroupResponse;
import io.pulsemq.protocol.ProduceResponse;
import io.pulsemq.protocol.SettleRequest;
import io.pulsemq.protocol.SettleResponse;
import io.pulsemq.protocol.SettledResult;
import io.pulsemq.protocol.Settlement;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Producers and consumers follow a leader that moves, without waiting for an hour's backoff. */
@Timeout(60)
class HandoverTest {
  private static final Duration HOUR = Duration.ofHours(1);
  private static final ByteBuffer NO_BYTES = ByteBuffer.allocate(0);

  private final FakeCluster fake = new FakeCluster();
  private final MqClient client = MqClient.builder(fake.address(1)).requestTimeout(HOUR).connect();

  private record Message(long timestamp, byte[] body) implements BatchWriter.Entry {}

  @AfterEach
  void close() throws IOException {
    client.close(Duration.ZERO);
    fake.close();
  }

  @Test
  void aProducerAndAConsumerFollowTheSameHint() throws Exception {
    var sent = client.producer("t").send(ProducerRecord.of("t", "value").withPartition(0));
    Request produce = expect(Command.PRODUCE, 1);
    var builder = client.newGroupConsumer("g").topics("t").start(Position.offset(1));
    var consumer = builder.commitInterval(HOUR).build();
    assign();
    Request takeOver = expect(Command.FETCH_OFFSETS, 1);

    produce.fail(redirect(2, 2));
    produce = expect(Command.PRODUCE, 2);
    takeOver.respond(noOffset(redirect(2, 2))::write);
    expect(Command.FETCH_OFFSETS, 2).respond(noOffset(OK)::write);
    // The start's commit gets no response, so the close has something to commit.
    expect(Command.COMMIT_OFFSET, 2);

    expect(Command.FETCH, 2).fail(redirect(1, 3));
    expect(Command.FETCH, 1);
    produce.fail(redirect(1, 3));
    expect(Command.PRODUCE, 1).respond(new ProduceResponse(0, -1, 0, 0, false)::write);
    sent.get();

    var closed = CompletableFuture.runAsync(consumer::close);
    expect(Command.COMMIT_OFFSET, 1).respond(committed(redirect(2, 4))::write);
    expect(Command.COMMIT_OFFSET, 2).respond(committed(OK)::write);
    // The commit's hint says nothing about the coordinator.
    expect(Command.LEAVE_GROUP, 1).respond(new LeaveGroupResponse(1)::write);
    closed.get();
  }

  @Test
  void aClosingWorkerFinishesItsJobAtTheNewLeader() throws Exception {
    var worker = client.queueConsumer("g", "t");
    assign();
    Request subscription = expect(Command.LEASE, 1);
    var accepted = new LeaseResponse(subscription.id(), List.of());
    fake.on(Command.LEASE, request -> request.respond(accepted::write));
    subscription.respond(accepted::write);
    subscription.send(Command.LEASED.number, job()::write);
    var job = worker.poll(1, HOUR).get(0);
    var moved = new LeasedPush(TOPIC_ID, 0, 1, 0, List.of(), redirect(2, 2), NO_BYTES);
    subscription.send(Command.LEASED.number, moved::write);
    var settled = new SettleResponse(List.of(new SettledResult(OK, 1, 0)));
    expect(Command.SETTLE, 2).respond(settled::write);

    // Without a subscription, only an extension can notice the next move.
    var closed = CompletableFuture.runAsync(worker::close);
    expect(Command.SETTLE, 2).fail(redirect(1, 3));
    Request settle = expect(Command.SETTLE, 1);
    var acked = job.ack();
    while (settle.read(SettleRequest::read).ranges().get(0).outcome() == Settlement.EXTEND) {
      settle.respond(settled::write);
      settle = expect(Command.SETTLE, 1);
    }
    settle.fail(new Failure(Code.SHUTTING_DOWN.number, ""));
    expect(Command.SETTLE, 1).fail(redirect(2, 4));
    expect(Command.SETTLE, 2).respond(settled::write);
    acked.get();
    expect(Command.LEAVE_GROUP, 1).respond(new LeaveGroupResponse(1)::write);
    closed.get();
  }

  @Test
  void aConsumerThatStopsPollingLosesItsPartitionsBeforeItLeaves() throws Exception {
    var consumer =
        client.newGroupConsumer("g").topics("t").pollInterval(Duration.ofSeconds(1)).build();
    var polling = new FutureTask<>(() -> consumer.poll(1, HOUR));
    new Thread(polling).start();
    assign();
    expect(Command.FETCH_OFFSETS, 1).respond(noOffset(OK)::write);
    expect(Command.LIST_OFFSETS, 1);
    assertThat(consumer.assignment()).hasSize(1);
    polling.cancel(true);

    Request leave = expect(Command.LEAVE_GROUP, 1);
    assertThat(consumer.assignment()).isEmpty();
    leave.respond(new LeaveGroupResponse(1)::write);
  }

  private Request expect(Command command, int node) throws InterruptedException {
    Request request = fake.next(command);
    assertThat(request.node()).as("the node that gets %s", command).isEqualTo(node);
    return request;
  }

  private void assign() throws InterruptedException {
    var topic = new AssignedTopic(TOPIC_ID, "t", List.of(new AssignedPartition(0, 1)));
    var joined = new JoinGroupResponse(1, 1, new GroupAssignment(1, true, List.of(topic)));
    expect(Command.JOIN_GROUP, 1).respond(joined::write);
  }

  private static FetchOffsetsResponse noOffset(Failure error) {
    return new FetchOffsetsResponse(
        List.of(new FetchOffsetsResult(TOPIC_ID, 0, error, -1, -1, "", 0, 1, 0, 1, 0)));
  }

  private static CommitOffsetResponse committed(Failure error) {
    return new CommitOffsetResponse(List.of(new CommitOffsetResult(error, 1)));
  }

  private static LeasedPush job() {
    var messages = List.of(new Message(0, BatchWriter.body(null, null, List.of())));
    var batch = BatchWriter.build(messages, Compression.NONE, new BatchWriter.Sequence(1, 0, 0));
    var leases = List.of(new LeasedRange(0, 1, 1, false));
    return new LeasedPush(TOPIC_ID, 0, 1, HOUR.toMillis(), leases, null, batch);
  }
}
