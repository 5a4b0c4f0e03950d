package io.pulsemq.comparison;

import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.springframework.messaging.Message;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.messaging.support.MessageBuilder;

/** Compares the messages that {@code @SendTo} stores. */
class ResultsTest extends Comparison {
  /** Gives the listener a and b, and returns the contents of its result topic. */
  private static List<String> forward(Run run, Object bean) {
    run.admin.createTopic(run.topic + ".out", 1);
    run.send("a", "b");
    run.listen(bean);
    Run.eventually(() -> run.committed() == 2);
    run.stop();
    return run.read(run.topic + ".out");
  }

  private static Object returning(Function<String, Object> result) {
    return new Object() {
      @Listener
      @SendTo("${t}.out")
      Object on(String text) {
        return result.apply(text);
      }
    };
  }

  private static Message<String> message(String payload, String header, String value) {
    return MessageBuilder.withPayload(payload).setHeader(header, value).build();
  }

  @Same("@SendTo")
  void aPayloadKeepsTheKeyAndNullIsNotSent() {
    same(List.of("k=b"), run -> forward(run, returning(text -> text.equals("a") ? null : text)));
  }

  @Same("@SendTo")
  void aMessageHasOnlyItsOwnKeyAndHeaders() {
    same(
        List.of("null=a h:x", "x=b"),
        run -> {
          var headers = Map.of("a", "h", "b", run.library.keyHeader());
          return forward(run, returning(text -> message(text, headers.get(text), "x")));
        });
  }

  @Same("@SendTo")
  void aMessageCanChooseItsTopic() {
    same(
        List.of(List.of(), List.of("null=a", "null=b")),
        run -> {
          String other = run.topic + ".other";
          run.admin.createTopic(other, 1);
          Object bean = returning(text -> message(text, run.library.topicHeader(), other));
          return List.of(forward(run, bean), run.read(other));
        });
  }

  @Same("@SendTo")
  void aListOfMessagesIsSplit() {
    same(
        List.of("null=b h:1", "null=b h:2"),
        run ->
            forward(
                run,
                new Object() {
                  @Listener
                  @SendTo("${t}.out")
                  List<Message<String>> on(String text) {
                    return text.equals("a")
                        ? List.of()
                        : List.of(message(text, "h", "1"), message(text, "h", "2"));
                  }
                }));
  }

  @Same("@SendTo")
  void onlySpringKafkaSplitsAListOfPayloads() {
    compare(
        List.of("null=x", "null=y"),
        List.of("k=[]", "k=[\"x\",\"y\"]"),
        run -> forward(run, returning(text -> text.equals("a") ? List.of() : List.of("x", "y"))));
  }
}
