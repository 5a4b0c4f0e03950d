package io.pulsemq.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalStateException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.Position;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.producer.FlushException;
import io.pulsemq.producer.Producer;
import io.pulsemq.producer.ProducerRecord;
import io.pulsemq.spring.listener.MqErrorHandler;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.mockito.Mockito;
import org.springframework.transaction.SavepointManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

class AfterCommitTest extends BrokerFixture {
  private final TransactionTemplate transaction = new TransactionTemplate(new Transactions());

  /** Spring's transaction handling without a database. */
  private static final class Transactions extends AbstractPlatformTransactionManager {
    private static final long serialVersionUID = 1;

    @Override
    protected Object doGetTransaction() {
      return Mockito.mock(
          SavepointManager.class,
          call -> call.getMethod().getName().equals("createSavepoint") ? new Object() : null);
    }

    @Override
    protected void doBegin(Object transaction, TransactionDefinition definition) {}

    @Override
    protected void doCommit(DefaultTransactionStatus status) {}

    @Override
    protected void doRollback(DefaultTransactionStatus status) {}
  }

  private List<String> stored() {
    template.afterCommit().send(topic, "end").join();
    List<String> values = new ArrayList<>();
    for (ConsumerRecord record : client.consumer(topic, Position.EARLIEST)) {
      if (record.text().equals("end")) {
        break;
      }
      values.add(record.text());
    }
    return values;
  }

  @Test
  void messagesAreSentInOrderAfterTheCommit() {
    transaction.executeWithoutResult(
        status -> {
          byte[] buffer = "a".getBytes(UTF_8);
          var result = template.afterCommit().send(topic, buffer);
          buffer[0] = 'b';
          template.afterCommit().send(topic, buffer);
          template.send(topic, "immediate").join();
          assertThatIllegalStateException().isThrownBy(result::join);
          TransactionSynchronizationManager.registerSynchronization(
              new TransactionSynchronization() {
                @Override
                public void afterCommit() {
                  template.afterCommit().send(topic, "c");
                }
              });
        });
    assertThat(stored()).containsExactly("immediate", "a", "b", "c");
  }

  @Test
  void aFailingCallbackDoesNotHoldBackMessages() {
    var failing =
        new TransactionSynchronization() {
          @Override
          public void afterCommit() {
            throw new IllegalStateException("another callback failed");
          }
        };
    assertThatIllegalStateException()
        .isThrownBy(
            () ->
                transaction.executeWithoutResult(
                    status -> {
                      TransactionSynchronizationManager.registerSynchronization(failing);
                      template.afterCommit().send(topic, "committed");
                    }));
    assertThat(stored()).containsExactly("committed");
  }

  @Test
  void aRollbackDiscardsItsMessages() {
    var result =
        transaction.execute(
            status -> {
              status.setRollbackOnly();
              return template.afterCommit().send(topic, "rolled back");
            });
    assertThat(result.isCancelled()).isTrue();
    transaction.executeWithoutResult(
        status -> {
          template.afterCommit().send(topic, "before the savepoint");
          Object savepoint = status.createSavepoint();
          template.afterCommit().send(topic, "after the savepoint");
          status.rollbackToSavepoint(savepoint);
        });
    assertThat(stored()).containsExactly("before the savepoint");
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aFailedSendFailsItsListenerUnlessTheListenerReceivedTheError(boolean waits) {
    properties.setErrorHandler((delivery, failure) -> new MqErrorHandler.Reject());
    String out = topic + ".out";
    client.admin().createTopic(out, 1);
    var released = new CompletableFuture<Integer>();
    Producer held = client.newProducer().partitioner((key, count) -> released.join()).build();
    MqTemplate failing = new MqTemplate(held, converter).afterCommit();
    // A transaction stores both messages in one batch, so that one poll returns them.
    client.transact(tx -> List.of("a", "b").forEach(text -> tx.send(topic, text)));
    listen(
        false,
        text -> {
          if (text.equals("b")) {
            released.completeExceptionally(new IllegalStateException("no partition"));
            return;
          }
          var handled =
              transaction.execute(tx -> failing.send(out, "key", text).exceptionally(e -> null));
          if (waits) {
            released.completeExceptionally(new IllegalStateException("no partition"));
            handled.join();
          }
        });
    eventually(() -> committed() >= 2);
    assertThat(BROKER.messages(topic + ".dead")).hasSize(waits ? 0 : 1);
    held.flush();
  }

  @Test
  void aFlushReportsOnlyTheErrorsThatNobodyReceived() {
    transaction.executeWithoutResult(tx -> template.afterCommit().send("missing", "ignored"));
    assertThatThrownBy(template::flush).isInstanceOf(FlushException.class);
    transaction.executeWithoutResult(
        tx -> template.afterCommit().send("missing", "handled").exceptionally(error -> null));
    template.flush();
  }

  @Test
  void aSendThatThrowsAfterTheCommitFailsItsListener() {
    Producer broken = Mockito.mock(Producer.class);
    Mockito.when(broken.send(Mockito.any(ProducerRecord.class)))
        .thenThrow(new IllegalStateException("cannot start"));
    MqTemplate failing = new MqTemplate(broken, converter);
    properties.setErrorHandler((delivery, failure) -> new MqErrorHandler.Reject());
    send("a");
    listen(
        false,
        text -> transaction.executeWithoutResult(tx -> failing.afterCommit().send("out", text)));
    eventually(() -> committed() == 1);
    assertThat(BROKER.messages(topic + ".dead")).hasSize(1);
    assertThat(deadLetter().header("mq-reason").orElseThrow()).contains("cannot start");
  }
}
