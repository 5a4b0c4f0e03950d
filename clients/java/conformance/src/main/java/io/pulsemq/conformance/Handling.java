package io.pulsemq.conformance;

import io.pulsemq.Interceptor;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import java.util.Map;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** The handler loop of a group or a worker, which runs on its own thread. */
final class Handling {
  private final Map<String, Adapter.Verbs> objects;
  private volatile String state = "running=true";

  Handling(Map<String, Adapter.Verbs> objects) {
    this.objects = objects;
  }

  void start(Interceptor.Step loop) {
    state = "running=true";
    new Thread(() -> state = "running=false ended=" + run(loop)).start();
  }

  private static String run(Interceptor.Step loop) {
    try {
      loop.run();
      return "NONE";
    } catch (Exception e) {
      return Adapter.name(e);
    }
  }

  String state() {
    return state;
  }

  /** Returns a handler that sends each message's value to another topic. */
  Consumer<ConsumerRecord> forwarder(Request request) {
    Producer producer = ((ProducerVerbs) objects.get(request.text("via"))).producer;
    return record -> {
      var sent = producer.send(ProducerRecord.of(request.text("to"), record.value()));
      if (request.text("observe").equals("true")) {
        request
            .duration("give_up_after")
            .ifPresent(limit -> sent.orTimeout(limit.toMillis(), TimeUnit.MILLISECONDS));
        try {
          sent.join();
        } catch (CompletionException expected) {
          // The handler has received the error or given up, and returns normally.
        }
      }
    };
  }
}
