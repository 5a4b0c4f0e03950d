package io.pulsemq.test;

import static java.net.HttpURLConnection.HTTP_BAD_REQUEST;
import static java.net.HttpURLConnection.HTTP_NOT_FOUND;
import static java.net.HttpURLConnection.HTTP_UNAVAILABLE;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.net.URLEncoder;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** Implements the test controls with a node's HTTP API. */
record AdminApi(String address) {
  private static final int REQUEST_TIMEOUT_MILLIS = 120_000;

  boolean canStop() {
    return send("/can-stop", null).status != HTTP_UNAVAILABLE;
  }

  void createTopic(String name) {
    send("/api/v1/topics", "{\"name\":" + Json.quote(name) + "}").check();
  }

  int retryNow(String group) {
    String everyJob = "{\"all\":true,\"execute\":true}";
    return (int) send(path("groups", group) + "/retry", everyJob).json().number("jobs");
  }

  /**
   * Waits for two equal idle readings. Partitions are read one at a time, so a single reading can
   * miss a job that another job has just sent.
   */
  void awaitIdle(String group, Duration timeout) {
    var deadline = new Deadline(timeout);
    Json previous = null;
    while (true) {
      Response response = send(path("groups", group), null);
      boolean starting = response.status == HTTP_NOT_FOUND || response.status == HTTP_UNAVAILABLE;
      String busy = starting ? response.problem() : whyBusy(response.json());
      Json positions = busy == null ? response.json().get("partitions") : null;
      if (positions != null && positions.equals(previous)) {
        return;
      }
      if (!deadline.pause() && (busy != null || previous != null)) {
        throw new AssertionError(
            "group '%s' is not idle after %d ms: %s"
                .formatted(group, timeout.toMillis(), busy == null ? "jobs keep arriving" : busy));
      }
      previous = positions;
    }
  }

  /** Returns the reason that a group is not idle, or null. */
  private String whyBusy(Json group) {
    Json queue = group.get("queue");
    int workers = group.get("members").items().size();
    if (group.has("missing") || group.has("queue") && !queue.has("unfinished")) {
      return "some partitions are unavailable";
    }
    if (group.has("queue") && queue.number("unfinished") > queue.number("delayed")) {
      return "%d ready, %d running, %d being dead-lettered, %d workers"
          .formatted(queue.number("ready"), queue.number("leased"), queue.number("dying"), workers);
    }
    if (!group.has("queue") && group.number("lag") > 0) {
      return "lag %d, %d consumers".formatted(group.number("lag"), workers);
    }
    // The counts omit the partitions that a new group has not reached yet.
    Map<String, Set<Long>> started = new HashMap<>();
    for (Json p : group.get("partitions").items()) {
      String topic = p.get("topic").text();
      started.computeIfAbsent(topic, name -> new HashSet<>()).add(p.number("partition"));
    }
    for (String topic : started.keySet()) {
      for (Json p : send(path("topics", topic), null).json().get("partitions").items()) {
        boolean empty = p.number("end") == 0 && !p.has("error");
        if (!empty && !started.get(topic).contains(p.number("partition"))) {
          return "it has not started on every partition of '" + topic + "'";
        }
      }
    }
    return started.isEmpty() ? "it has not started on any topic" : null;
  }

  List<SentMessage> messages(String topic) {
    String path = path("topics", topic) + "/messages";
    List<SentMessage> messages = new ArrayList<>();
    String cursor = "";
    while (cursor != null) {
      Json page = send(path + "?from=start&limit=1000&after=" + cursor, null).json();
      page.get("items").items().forEach(item -> messages.add(message(path, item)));
      cursor = page.get("next").text();
    }
    return messages;
  }

  private SentMessage message(String path, Json item) {
    int partition = (int) item.number("partition");
    long offset = item.number("offset");
    byte[] value =
        item.has("cut")
            ? send(path + "/" + partition + "/" + offset, null).check()
            : bytes(item, "value");
    Map<String, byte[]> headers = new LinkedHashMap<>();
    item.get("headers").items().forEach(h -> headers.put(h.get("key").text(), bytes(h, "value")));
    return new SentMessage(partition, offset, bytes(item, "key"), value, headers);
  }

  private static byte[] bytes(Json item, String field) {
    if (item.has(field + "_base64")) {
      return Base64.getDecoder().decode(item.get(field + "_base64").text());
    }
    return item.has(field) ? item.get(field).text().getBytes(UTF_8) : null;
  }

  private static String path(String collection, String name) {
    return "/api/v1/" + collection + "/" + URLEncoder.encode(name, UTF_8).replace("+", "%20");
  }

  /** Sends a POST request, or a GET request if the body is null. */
  private Response send(String path, String body) {
    try {
      URI uri = URI.create("http://" + address + path);
      var connection = (HttpURLConnection) uri.toURL().openConnection(Proxy.NO_PROXY);
      connection.setReadTimeout(REQUEST_TIMEOUT_MILLIS);
      connection.setRequestProperty("Accept", "application/json");
      if (body != null) {
        connection.setRequestProperty("Content-Type", "application/json");
        connection.setDoOutput(true);
        connection.getOutputStream().write(body.getBytes(UTF_8));
      }
      int status = connection.getResponseCode();
      try (InputStream in =
          status < HTTP_BAD_REQUEST ? connection.getInputStream() : connection.getErrorStream()) {
        return new Response(status, in == null ? new byte[0] : in.readAllBytes());
      }
    } catch (IOException e) {
      throw new UncheckedIOException("cannot reach the test broker; after kill, call restart", e);
    }
  }

  private record Response(int status, byte[] body) {
    byte[] check() {
      if (status >= HTTP_BAD_REQUEST) {
        throw new IllegalStateException(problem());
      }
      return body;
    }

    Json json() {
      return Json.parse(new String(check(), UTF_8));
    }

    String problem() {
      String text = new String(body, UTF_8);
      return text.startsWith("{") ? Json.parse(text).get("detail").text() : status + " " + text;
    }
  }
}
