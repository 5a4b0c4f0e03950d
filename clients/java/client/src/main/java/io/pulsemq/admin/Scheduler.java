package io.pulsemq.admin;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.RecordHeader;
import io.pulsemq.internal.Call;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Lane;
import io.pulsemq.internal.Require;
import io.pulsemq.internal.Topic;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.protocol.AlterScheduleRequest;
import io.pulsemq.protocol.AlterScheduleResponse;
import io.pulsemq.protocol.CancelScheduledRequest;
import io.pulsemq.protocol.CancelScheduledResponse;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.DescribeScheduledRequest;
import io.pulsemq.protocol.DescribeScheduledResponse;
import io.pulsemq.protocol.RecurringSchedule;
import io.pulsemq.protocol.ScheduledHeader;
import io.pulsemq.protocol.ScheduledMatch;
import io.pulsemq.protocol.ScheduledMessage;
import io.pulsemq.wire.Reader;
import io.pulsemq.wire.Writer;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * The API for one topic's delayed messages and cron schedules. Calls are retried until they time
 * out.
 */
public class Scheduler {
  private final Cluster cluster;
  private final Admin admin;
  private final String topic;
  private final Partition place;

  Scheduler(Cluster cluster, Admin admin, String topic) {
    this.cluster = cluster;
    this.admin = admin;
    this.topic = topic;
    place = new Partition(Topic.SCHEDULE_PREFIX + topic, 0);
  }

  /**
   * Cancels the pending delayed messages that have any of these keys. One call accepts up to 1,000
   * keys.
   */
  public void cancelByKey(byte[]... keys) {
    cancel(false, Stream.of(keys).map(ByteBuffer::wrap));
  }

  /**
   * Cancels the pending delayed messages that have any of these keys. One call accepts up to 1,000
   * keys.
   */
  public void cancelByKey(String... keys) {
    cancel(false, Stream.of(keys).map(UTF_8::encode));
  }

  /**
   * Cancels the pending delayed messages that have any of these IDs. One call accepts up to 1,000
   * IDs.
   */
  public void cancelById(String... ids) {
    cancel(true, Stream.of(ids).map(UTF_8::encode));
  }

  private void cancel(boolean byId, Stream<ByteBuffer> values) {
    List<ScheduledMatch> matches = values.map(value -> new ScheduledMatch(byId, value)).toList();
    if (!matches.isEmpty()) {
      ask(
          Command.CANCEL_SCHEDULED,
          id -> new CancelScheduledRequest(id, matches, 0)::write,
          CancelScheduledResponse::read);
    }
  }

  /**
   * Lists up to 1,000 delayed messages in delivery order. Pass null as the cursor for the first
   * page, and the previous page's cursor after that. A limit of 0 does not require the {@code
   * consume} permission.
   */
  public Scheduled describe(int limit, byte @Nullable [] cursor) {
    Require.range("limit", limit, 0, Integer.MAX_VALUE);
    if (!isInUse()) {
      return new Scheduled(0, List.of(), null, Map.of());
    }
    DescribeScheduledResponse page =
        ask(
            Command.DESCRIBE_SCHEDULED,
            id -> new DescribeScheduledRequest(id, limit, buffer(cursor))::write,
            DescribeScheduledResponse::read);
    Map<Schedule, Scheduled.Waiting> schedules = new LinkedHashMap<>();
    for (RecurringSchedule each : page.schedules()) {
      var catchUp = Schedule.CatchUp.values()[each.catchUp()];
      schedules.put(
          new Schedule(each.name(), each.cron(), each.timeZone(), catchUp),
          waiting(each.message()));
    }
    return new Scheduled(
        page.waiting(),
        page.messages().stream().map(Scheduler::waiting).toList(),
        page.cursor().hasRemaining() ? bytes(page.cursor()) : null,
        schedules);
  }

  /**
   * Creates or replaces a cron schedule and returns its next delivery time. That time is kept if
   * the expression and time zone are unchanged, so every instance of an application can call this
   * at startup. The message can have a priority, but no ID, delay or TTL.
   */
  public Instant setSchedule(Schedule schedule, ProducerRecord record) {
    if (!record.topic().equals(topic)) {
      throw new IllegalArgumentException(
          "the message is for topic '"
              + record.topic()
              + "', but this scheduler is for topic '"
              + topic
              + "'");
    }
    return Instant.ofEpochMilli(alter(false, schedule, record).nextDueMs());
  }

  /** Deletes a cron schedule and returns whether it existed. */
  public boolean deleteSchedule(String name) {
    return isInUse() && alter(true, new Schedule(name, ""), ProducerRecord.of(topic, "")).existed();
  }

  private AlterScheduleResponse alter(boolean remove, Schedule when, ProducerRecord record) {
    List<ScheduledHeader> headers =
        record.headers().stream()
            .map(each -> new ScheduledHeader(UTF_8.encode(each.name()), buffer(each.value())))
            .toList();
    var message =
        new ScheduledMessage(
            0, record.partition(), buffer(record.key()), buffer(record.value()), headers);
    var schedule =
        new RecurringSchedule(
            when.name(), when.cron(), when.timeZone(), when.catchUp().ordinal(), message);
    return ask(
        Command.ALTER_SCHEDULE,
        id -> new AlterScheduleRequest(id, remove, schedule, 0)::write,
        AlterScheduleResponse::read);
  }

  /** Whether the schedule topic exists, without making it as METADATA would. */
  private boolean isInUse() {
    try {
      admin.describeTopic(place.topic());
      return true;
    } catch (MqException e) {
      if (e.code() != Code.UNKNOWN_TOPIC && e.code() != Code.INVALID_NAME) {
        throw e;
      }
      admin.partitions(topic);
      return false;
    }
  }

  private <T> T ask(
      Command command, Function<UUID, Consumer<Writer>> request, Function<Reader, T> answer) {
    Function<Topic, CompletableFuture<T>> call =
        found ->
            cluster.callLeader(
                place, Lane.PRODUCE, new Call<>(command, request.apply(found.id()), answer));
    return cluster.retry(
        place, admin.deadline(), () -> cluster.metadata().refresh(place.topic()).thenCompose(call));
  }

  private static Scheduled.Waiting waiting(ScheduledMessage message) {
    return new Scheduled.Waiting(
        Instant.ofEpochMilli(message.dueMs()),
        message.partition(),
        message.key().hasRemaining() ? bytes(message.key()) : null,
        bytes(message.value()),
        message.headers().stream()
            .map(each -> new RecordHeader(UTF_8.decode(each.key()).toString(), bytes(each.value())))
            .toList());
  }

  private static ByteBuffer buffer(byte @Nullable [] bytes) {
    return bytes == null ? ByteBuffer.allocate(0) : ByteBuffer.wrap(bytes);
  }

  private static byte[] bytes(ByteBuffer buffer) {
    byte[] bytes = new byte[buffer.remaining()];
    buffer.get(bytes);
    return bytes;
  }
}
