package io.pulsemq.conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.admin.Schedule;
import io.pulsemq.admin.Scheduled;
import io.pulsemq.admin.Scheduler;
import io.pulsemq.producer.ProducerRecord;
import java.time.Instant;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;

/** What waits for a topic. */
record SchedulerVerbs(Scheduler scheduler) implements Adapter.Verbs {
  @Override
  public String perform(Request request) {
    return switch (request.verb()) {
      case "cancel_by_key" -> {
        scheduler.cancelByKey(request.text("values").split(","));
        yield "";
      }
      case "cancel_by_id" -> {
        scheduler.cancelById(request.text("values").split(","));
        yield "";
      }
      case "set_schedule" -> "minute=" + set(request).atZone(ZoneOffset.UTC).getMinute();
      case "delete_schedule" -> "existed=" + scheduler.deleteSchedule(request.text("name"));
      case "scheduled" -> describe(request.number("limit").orElseThrow());
      default -> throw new UnsupportedOperationException(request.verb());
    };
  }

  private Instant set(Request request) {
    String catchUp = request.option("catch_up").orElse("latest").toUpperCase(Locale.ROOT);
    var record =
        ProducerRecord.of(request.text("topic"), request.text("value"))
            .withKey(request.text("key"))
            .withPriority(request.number("priority").orElse(0));
    return scheduler.setSchedule(
        new Schedule(
            request.text("name"),
            request.text("cron").replace('_', ' '),
            request.text("time_zone"),
            Schedule.CatchUp.valueOf(catchUp)),
        request.number("partition").map(record::withPartition).orElse(record));
  }

  private String describe(int limit) {
    Scheduled first = scheduler.describe(limit, null);
    List<Scheduled.Waiting> records = new ArrayList<>(first.records());
    for (Scheduled page = first; page.cursor() != null; records.addAll(page.records())) {
      page = scheduler.describe(limit, page.cursor());
    }
    return "waiting=%s values=%s schedules=%s"
        .formatted(
            first.waiting(),
            Request.join(records, record -> new String(record.value(), UTF_8)),
            Request.join(List.copyOf(first.schedules().keySet()), SchedulerVerbs::show));
  }

  private static String show(Schedule s) {
    return s.name() + ":" + s.timeZone() + ":" + s.catchUp().name().toLowerCase(Locale.ROOT);
  }
}
