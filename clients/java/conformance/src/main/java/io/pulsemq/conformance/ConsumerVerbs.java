package io.pulsemq.conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.MqClient;
import io.pulsemq.Position;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.PartitionConsumer;

/** A consumer without a group. */
final class ConsumerVerbs {
  private ConsumerVerbs() {}

  static Adapter.Verbs consumer(MqClient client, Request options) {
    var builder = client.newConsumer().push(options.text("mode").equals("push"));
    options.position("reset").ifPresent(builder::reset);
    options.number("fetch_bytes").ifPresent(builder::fetchBytes);
    options.number("buffer_bytes").ifPresent(builder::bufferBytes);
    PartitionConsumer consumer = builder.build();
    consumer.assign(
        client.admin().partitions(options.text("topic")),
        options.position("start").orElse(Position.EARLIEST));
    return request -> {
      switch (request.verb()) {
        case "next" -> {
          return describe(consumer.iterator().next());
        }
        case "poll" -> {
          return Runs.poll(consumer::poll, request);
        }
        case "take" -> {
          return Runs.take(consumer.iterator()::next, request);
        }
        case "seek" -> consumer.seek(request.partition(), request.offset());
        case "pause" -> consumer.pause(request.partition());
        case "resume" -> consumer.resume(request.partition());
        case "close" -> consumer.close();
        default -> throw new UnsupportedOperationException(request.verb());
      }
      return "";
    };
  }

  static String describe(ConsumerRecord record) {
    return "partition=%s offset=%s timestamp=%s key=%s value=%s headers=%s"
        .formatted(
            record.partition().number(),
            record.offset(),
            record.timestamp(),
            Request.hex(record.key()),
            Request.hex(record.value()),
            Request.join(
                record.headers(),
                each ->
                    Request.hex(each.name().getBytes(UTF_8)) + ":" + Request.hex(each.value())));
  }
}
