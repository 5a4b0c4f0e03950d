package io.pulsemq.conformance;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.CompletableFuture.completedFuture;

import io.pulsemq.Compression;
import io.pulsemq.MqClient;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendResult;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.CompletableFuture;

/** Sending. */
final class ProducerVerbs implements Adapter.Verbs {
  final Producer producer;
  private final boolean refuse;
  private final List<CompletableFuture<String>> results = new ArrayList<>();

  ProducerVerbs(MqClient client, Request request) {
    Producer.Builder builder = client.newProducer();
    request
        .option("compression")
        .ifPresent(name -> builder.compression(Compression.valueOf(name.toUpperCase(Locale.ROOT))));
    request.number("batch_records").ifPresent(builder::batchRecords);
    request.number("buffer_bytes").ifPresent(builder::bufferBytes);
    request.duration("delivery_timeout").ifPresent(builder::deliveryTimeout);
    request.duration("linger").ifPresent(builder::linger);
    producer = builder.build();
    refuse = request.text("full").equals("refuse");
  }

  @Override
  public String perform(Request request) {
    switch (request.verb()) {
      case "close" ->
          request.duration("timeout").ifPresentOrElse(producer::close, producer::close);
      case "flush" -> producer.flush();
      case "submit" -> request.list("values").forEach(value -> submit(request, value));
      case "results" -> {
        String all = Request.join(results, CompletableFuture::join);
        results.clear();
        return "results=" + all;
      }
      default -> throw new UnsupportedOperationException(request.verb());
    }
    return "";
  }

  private void submit(Request request, String value) {
    try {
      ProducerRecord record = record(request, value);
      var result = refuse ? producer.trySend(record) : producer.send(record);
      if (request.text("reuse").equals("true")) {
        Arrays.fill(record.value(), (byte) '#');
      }
      if (request.text("unobserved").equals("true")) {
        return;
      }
      results.add(
          result.handle((stored, error) -> error != null ? Adapter.name(error) : describe(stored)));
    } catch (IllegalArgumentException e) {
      results.add(completedFuture(Adapter.name(e)));
    }
  }

  static ProducerRecord record(Request request, String value) {
    var record =
        ProducerRecord.of(request.text("topic"), Request.bytes(value))
            .withKey(Request.bytes(request.option("key").orElse("null")));
    record = request.number("partition").map(record::withPartition).orElse(record);
    record =
        request.option("timestamp").map(Long::valueOf).map(record::withTimestamp).orElse(record);
    record = request.option("id").map(record::withId).orElse(record);
    record = request.time("deliver_at").map(record::withDeliverAt).orElse(record);
    record = request.duration("delay").map(record::withDelay).orElse(record);
    record = request.time("expires_at").map(record::withExpiresAt).orElse(record);
    record = request.duration("ttl").map(record::withTtl).orElse(record);
    record = request.number("priority").map(record::withPriority).orElse(record);
    for (String[] header : request.pairs("headers")) {
      record =
          record.withHeader(new String(Request.bytes(header[0]), UTF_8), Request.bytes(header[1]));
    }
    return record;
  }

  private static String describe(SendResult stored) {
    return "%s:%s:%s:%s:%s"
        .formatted(
            stored.partition().number(),
            stored.offset(),
            stored.durability(),
            stored.duplicate(),
            stored.scheduled());
  }
}
