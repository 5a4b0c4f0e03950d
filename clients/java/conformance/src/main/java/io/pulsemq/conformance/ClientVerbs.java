package io.pulsemq.conformance;

import io.pulsemq.Credentials;
import io.pulsemq.MqClient;
import io.pulsemq.Tls;
import io.pulsemq.admin.Admin;
import io.pulsemq.admin.GroupOffset;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.admin.QueueInfo;
import io.pulsemq.admin.TopicInfo;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.reply.ReplyException;
import io.pulsemq.reply.Requester;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletionException;
import java.util.stream.Collectors;

/** Connecting and administration. */
record ClientVerbs(MqClient client) implements Adapter.Verbs {
  static MqClient connect(Request request) {
    MqClient.Builder builder =
        MqClient.builder(request.text("brokers"))
            .connectTimeout(request.timeout())
            .startupTimeout(request.timeout());
    request.duration("keepalive").ifPresent(builder::keepalive);
    request.duration("request_timeout").ifPresent(builder::requestTimeout);
    request
        .option("ca")
        .map(Path::of)
        .ifPresent(
            ca ->
                builder.tls(
                    request.text("cert").isEmpty()
                        ? Tls.pem(ca)
                        : Tls.pem(
                            ca, Path.of(request.text("cert")), Path.of(request.text("cert_key")))));
    request
        .option("user")
        .ifPresent(user -> builder.credentials(Credentials.user(user, request.text("secret"))));
    request.option("token").ifPresent(token -> builder.credentials(Credentials.token(() -> token)));
    return builder.connect();
  }

  @Override
  public String perform(Request request) {
    Admin admin = client.admin();
    String topic = request.text("topic");
    String group = request.text("group");
    Map<String, String> config =
        request.pairs("config").stream()
            .collect(Collectors.toMap(pair -> pair[0], pair -> pair[1]));
    switch (request.verb()) {
      case "close" -> request.duration("timeout").ifPresentOrElse(client::close, client::close);
      case "create_topic" ->
          admin.createTopic(new NewTopic(topic, request.number("partitions").orElse(0), 0, config));
      case "create_queue" -> {
        var queue = new NewTopic(topic, request.number("partitions").orElse(0), 0, config);
        if (request.text("update").equals("true")) {
          admin.createOrUpdateQueue(queue, group);
        } else {
          admin.createQueue(queue, group);
        }
      }
      case "request" -> {
        return request(request);
      }
      case "alter_topic" -> {
        if (!config.isEmpty()) {
          confirming(admin, request).alterTopic(topic, config);
        }
        request.number("partitions").ifPresent(count -> admin.growTopic(topic, count));
      }
      case "delete_topic" -> admin.deleteTopic(topic);
      case "delete_records" ->
          admin.deleteRecords(request.partition(), request.number("before").orElseThrow());
      case "seek_group" ->
          admin.seekGroup(
              group,
              Map.of(request.partition(), request.offset()),
              request.text("force").equals("true"));
      case "delete_group" -> admin.deleteGroup(group);
      case "pause_queue" -> admin.pauseQueue(group);
      case "resume_queue" -> admin.resumeQueue(group);
      case "alter_queue" -> {
        String[] unset =
            config.keySet().stream()
                .filter(key -> config.get(key).isEmpty())
                .toArray(String[]::new);
        config.values().removeIf(String::isEmpty);
        confirming(admin, request).alterQueue(group, config, unset);
      }
      default -> {
        return ask(request, admin, topic, group);
      }
    }
    return "";
  }

  private String request(Request request) {
    try (Requester requester = client.requester(request.text("reply_to"))) {
      var record = ProducerRecord.of(request.text("topic"), request.text("value"));
      return "value=" + requester.request(record, request.timeout()).join().text();
    } catch (CompletionException e) {
      if (e.getCause() instanceof ReplyException reply) {
        return "refused=" + reply.getMessage().contains("refused");
      }
      throw e;
    }
  }

  private static String ask(Request request, Admin admin, String topic, String group) {
    return switch (request.verb()) {
      case "topics" -> "names=" + String.join(",", admin.topics());
      case "groups" -> "names=" + String.join(",", admin.groups());
      case "offsets" ->
          "offsets="
              + Request.join(
                  admin.partitions(topic),
                  each -> admin.offset(each, request.position("at").orElseThrow()));
      case "describe_group" -> "members=" + admin.describeGroup(group).members().size();
      case "group_offsets" ->
          "offsets=" + Request.join(admin.groupOffsets(group), GroupOffset::committed);
      case "describe_topic" -> {
        TopicInfo info = admin.describeTopic(topic);
        yield "partitions="
            + info.partitions()
            + " setting="
            + info.settings().get(request.text("setting"));
      }
      case "describe_queue" -> {
        List<QueueInfo> all = admin.describeQueue(group);
        yield "available="
            + all.stream().mapToLong(QueueInfo::available).sum()
            + " leased="
            + all.stream().mapToLong(QueueInfo::leased).sum()
            + " hold="
            + all.stream().mapToInt(QueueInfo::hold).sum();
      }
      case "queue_config" -> "setting=" + admin.queueConfig(group).get(request.text("setting"));
      default -> new SchedulerVerbs(admin.scheduler(topic)).perform(request);
    };
  }

  private static Admin confirming(Admin admin, Request request) {
    return request.text("allow_data_loss").equals("true") ? admin.allowingDataLoss() : admin;
  }
}
