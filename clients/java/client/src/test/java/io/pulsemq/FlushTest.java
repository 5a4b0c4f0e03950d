package io.pulsemq;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.producer.FlushException;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.producer.SendException;
import io.pulsemq.producer.SendResult;
import io.pulsemq.test.TestBroker;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

/** A flush or close reports, once, the failed sends whose errors nobody has received. */
class FlushTest extends GroupFixture {
  private static void assertReports(long count, Runnable call) {
    assertThatThrownBy(call::run)
        .hasCauseInstanceOf(SendException.class)
        .hasMessageContaining("UNKNOWN_TOPIC")
        .isInstanceOfSatisfying(FlushException.class, e -> assertThat(e.count()).isEqualTo(count));
  }

  @Test
  void onlyUnreceivedFailuresAreReported() throws Exception {
    Producer producer = client.producer("missing");
    producer.send("dropped");
    producer.send("only its success is handled").thenRun(() -> {});
    producer.send("handled").thenRun(() -> {}).exceptionally(failure -> null);
    var joinedLate = producer.send("joined after it failed");
    await(joinedLate::isDone);
    assertThatThrownBy(joinedLate::join).hasCauseInstanceOf(SendException.class);
    producer.send("dropped with a timeout").orTimeout(1, TimeUnit.HOURS);
    assertReports(3, producer::flush);
    producer.flush();
    producer.send("dropped");
    assertReports(1, producer::close);
    client.close();
  }

  @Test
  void theClientReportsTheFailuresOfItsProducers() throws Exception {
    Producer closed = client.producer("missing");
    await(client.producer("missing").send("failed before the close")::isDone);
    closed.close();
    closed.send("rejected");
    assertReports(2, client::close);
    closed.close();
  }

  @Test
  void anInterceptorDoesNotReceiveAFailure(TestBroker broker) {
    Interceptor meter =
        new Interceptor() {
          @Override
          public ProducerRecord onSend(ProducerRecord record, CompletionStage<SendResult> result) {
            result.whenComplete((stored, failure) -> {});
            return record;
          }
        };
    MqClient metered = MqClient.builder(broker.address()).interceptor(meter).connect();
    metered.producer("missing").send("dropped");
    assertReports(1, metered::close);
  }
}
