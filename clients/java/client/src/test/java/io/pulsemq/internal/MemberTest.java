package io.pulsemq.internal;

import static io.pulsemq.internal.FakeCluster.FEATURES;
import static io.pulsemq.internal.FakeCluster.OK;
import static io.pulsemq.internal.FakeCluster.TOPIC_ID;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.Compression;
import io.pulsemq.Credentials;
import io.pulsemq.MqClient;
import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.PartitionException;
import io.pulsemq.internal.FakeCluster.Request;
import io.pulsemq.internal.batch.BatchWriter;
import io.pulsemq.protocol.AssignedPartition;
import io.pulsemq.protocol.AssignedTopic;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.CommitOffsetRequest;
import io.pulsemq.protocol.CommitOffsetResponse;
import io.pulsemq.protocol.CommitOffsetResult;
import io.pulsemq.protocol.Failure;
import io.pulsemq.protocol.FetchOffsetsResponse;
import io.pulsemq.protocol.FetchOffsetsResult;
import io.pulsemq.protocol.FetchResponse;
import io.pulsemq.protocol.GroupAssignment;
import io.pulsemq.protocol.HeartbeatResponse;
import io.pulsemq.protocol.JoinGroupResponse;
import io.pulsemq.protocol.LeaveGroupResponse;
import java.io.IOException;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import java.util.function.Supplier;
import java.util.logging.Logger;
import java.util.logging.SimpleFormatter;
import java.util.stream.IntStream;
import java.util.zip.CRC32C;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests what a group consumer commits, reports and logs around gaps and faults. */
@Timeout(120)
class MemberTest {
  private static final Duration HOUR = Duration.ofHours(1);
  private static final Failure DENIED = new Failure(Code.NOT_ALLOWED.number, "denied");

  private final FakeCluster fake = new FakeCluster();
  private final MqClient client = MqClient.builder(fake.address(1)).requestTimeout(HOUR).connect();
  private final GroupConsumer.Builder builder =
      client.newGroupConsumer("g").topics("t").autoMark(false).commitInterval(HOUR);
  private final Logger logger = Logger.getLogger(Backoff.class.getName());
  private final List<String> log = new CopyOnWriteArrayList<>();
  private final List<Long> commits = new CopyOnWriteArrayList<>();

  @BeforeEach
  void recordLogAndCommits() {
    logger.setFilter(line -> log.add(new SimpleFormatter().formatMessage(line)));
    var stored = new FetchOffsetsResult(TOPIC_ID, 0, OK, 0, -1, "", 0, 1, 0, 1, 0);
    var offsets = new FetchOffsetsResponse(List.of(stored));
    fake.on(Command.FETCH_OFFSETS, request -> request.respond(offsets::write));
    fake.on(
        Command.COMMIT_OFFSET,
        request -> {
          commits.add(request.read(CommitOffsetRequest::read).items().get(0).offset());
          request.respond(new CommitOffsetResponse(List.of(new CommitOffsetResult(OK, 1)))::write);
        });
  }

  @AfterEach
  void close() throws IOException {
    logger.setFilter(null);
    fake.on(Command.LEAVE_GROUP, request -> request.respond(new LeaveGroupResponse(1)::write));
    client.close(Duration.ZERO);
    fake.close();
  }

  @Test
  void aGapIsCommittedOnlyAfterTheRecordsBeforeIt() throws Exception {
    GroupConsumer consumer = builder.build();
    assign();
    deliver(2, 5);
    List<ConsumerRecord> records = consumer.poll(10, HOUR);
    consumer.commitMarked();
    assertThat(commits).isEmpty();
    for (ConsumerRecord record : records) {
      consumer.markProcessed(record);
      consumer.commitMarked();
    }
    assertThat(commits).containsExactly(1L, 5L);
    assertThat(consumer.lag()).isZero();
  }

  @Test
  void theLagIsUnknownUntilEachPartitionResponds() throws Exception {
    GroupConsumer consumer = builder.build();
    assertThat(consumer.lag()).isEqualTo(-1);
    assign();
    var fetch = fake.next(Command.FETCH);
    assertThat(consumer.lag()).isEqualTo(-1);
    fetch.fail(new Failure(Code.OVERLOADED.number, ""));
    deliver(2, 2);
    consumer.poll(1, HOUR);
    assertThat(consumer.lag()).isOne();
  }

  @Test
  void recordsThatArePutBackAreNeitherCommittedNorFetchedAgain() throws Exception {
    GroupConsumer consumer = builder.build();
    assign();
    deliver(4, 5);
    consumer.putBack(consumer.poll(3, HOUR).subList(1, 3));
    consumer.commit();
    assertThat(consumer.poll(10, HOUR)).map(ConsumerRecord::offset).containsExactly(1L, 2L, 3L);
    consumer.commit();
    assertThat(commits).containsExactly(1L, 5L);
  }

  @Test
  void aStoppedPartitionIsReportedAndLoggedOnce() throws Exception {
    GroupConsumer consumer = builder.build();
    assign();
    fake.next(Command.FETCH).fail(DENIED);
    assertThatThrownBy(() -> consumer.poll(1, HOUR))
        .matches(e -> e instanceof PartitionException one && one.stopped() && one.temporary());
    assertThat(consumer.temporaryFailure()).isPresent();
    fake.next(Command.FETCH).fail(DENIED);
    deliver(1, 1);
    assertThat(consumer.poll(1, HOUR)).hasSize(1);
    assertThat(consumer.temporaryFailure()).isEmpty();
    assertThat(log)
        .containsExactly(
            "NOT_ALLOWED: denied; retrying the read from t/0", "resumed the read from t/0");
  }

  @Test
  void aRejectedHeartbeatIsReportedAndLoggedOnce() throws Exception {
    GroupConsumer consumer = builder.build();
    assign();
    fake.next(Command.HEARTBEAT).fail(DENIED);
    assertThatThrownBy(() -> consumer.poll(1, HOUR)).matches(MemberTest::isTemporary);
    fake.next(Command.HEARTBEAT).fail(DENIED);
    fake.next(Command.HEARTBEAT).respond(new HeartbeatResponse(1)::write);
    fake.next(Command.HEARTBEAT);
    assertThat(consumer.poll(1, Duration.ZERO)).isEmpty();
    assertThat(log)
        .containsExactly(
            "NOT_ALLOWED: denied; retrying requests for group 'g'",
            "resumed requests for group 'g'");
  }

  @Test
  void aRejectedFirstJoinIsNotTemporary() throws Exception {
    GroupConsumer consumer = builder.build();
    fake.next(Command.JOIN_GROUP).fail(DENIED);
    assertThatThrownBy(() -> consumer.poll(1, HOUR)).matches(e -> !isTemporary(e));
  }

  @Test
  void aHandlerLoopOutlastsATemporaryError() throws Exception {
    GroupConsumer consumer = builder.build();
    var handled = new CompletableFuture<ConsumerRecord>();
    Callable<Void> loop =
        () -> {
          consumer.handle(handled::complete);
          return null;
        };
    new Thread(new FutureTask<>(loop)).start();
    assign();
    fake.next(Command.FETCH).fail(DENIED);
    deliver(1, 1);
    assertThat(handled.get().offset()).isZero();
  }

  @Test
  void aPausedPartitionDoesNotCountAsFailing() throws Exception {
    GroupConsumer consumer = builder.build();
    assign();
    fake.next(Command.FETCH).fail(DENIED);
    assertThatThrownBy(() -> consumer.poll(1, HOUR)).matches(MemberTest::isTemporary);
    consumer.pause(new Partition("t", 0));
    assertThat(consumer.temporaryFailure()).isEmpty();
    consumer.resume(new Partition("t", 0));
    assertThat(consumer.temporaryFailure()).isPresent();
  }

  @Test
  void aResponseThatIsOlderThanTheSessionReleasesNoRecords() throws Exception {
    Duration session = Duration.ofSeconds(3);
    fake.on(
        Command.JOIN_GROUP,
        request -> {
          Deadline.after(session).sleep(); // This is how a suspended process sees the response.
          assign(request, 1);
        });
    GroupConsumer consumer = builder.sessionTimeout(session).build();
    deliver(1, 1);
    fake.next(Command.SUBSCRIBE);
    assertThat(consumer.poll(1, Duration.ZERO)).isEmpty();
  }

  @Test
  void theLongestBackoffIsLoggedOnce() {
    Backoff backoff = Backoff.retry();
    var busy = new MqException(Code.OVERLOADED, "busy");
    backoff.next("sends", busy);
    assertThat(log).isEmpty();
    for (int i = 0; i < 20; i++) {
      backoff.next("sends", busy);
    }
    backoff.reset();
    assertThat(log).containsExactly("OVERLOADED: busy; retrying sends", "resumed sends");
  }

  @Test
  void aHangingTokenProviderIsNamedAndCalledAgain() throws Exception {
    fake.on(Command.HELLO, request -> FakeCluster.hello(request, FEATURES, List.of("BEARER")));
    var hung = new CompletableFuture<String>();
    Supplier<String> provider = () -> log.toString().contains("token provider") ? "t" : hung.join();
    try (MqClient other =
        MqClient.builder(fake.address(1)).credentials(Credentials.token(provider)).build()) {
      other.newConsumer().build().assign(List.of(new Partition("t", 0)), Position.offset(0));
      fake.next(Command.AUTH);
      assertThat(log.get(0)).contains("the token provider did not return in time");
    } finally {
      hung.complete("");
    }
  }

  private static boolean isTemporary(Throwable error) {
    return ((MqException) error).temporary();
  }

  private void assign() throws InterruptedException {
    assign(fake.next(Command.JOIN_GROUP), 1);
  }

  private static void assign(Request join, int count) {
    var partitions = IntStream.range(0, count).mapToObj(i -> new AssignedPartition(i, 1)).toList();
    var topic = new AssignedTopic(TOPIC_ID, "t", partitions);
    join.respond(new JoinGroupResponse(1, 1, new GroupAssignment(1, true, List.of(topic)))::write);
  }

  /** Responds with records from offset 0, in a batch whose other offsets are a gap. */
  private void deliver(int count, int end) throws InterruptedException {
    record Entry(long timestamp, byte[] body) implements BatchWriter.Entry {}
    var entries = Collections.nCopies(count, new Entry(0, BatchWriter.body(null, null, List.of())));
    var batch = BatchWriter.build(entries, Compression.NONE, new BatchWriter.Sequence(1, 0, 0));
    batch.putInt(23, end - 1); // the last offset delta
    var checksum = new CRC32C();
    checksum.update(batch.duplicate().position(21));
    batch.putInt(17, (int) checksum.getValue());
    fake.next(Command.FETCH).respond(new FetchResponse(1, end, 0, end, false, batch)::write);
  }
}
