package io.pulsemq.spring.listener;

import io.micrometer.observation.Observation;
import io.pulsemq.MqException;
import io.pulsemq.Transaction;
import io.pulsemq.internal.Failures;
import io.pulsemq.producer.HandlerSends;
import io.pulsemq.protocol.Code;
import io.pulsemq.queue.JobCall;
import io.pulsemq.spring.AckMode;
import io.pulsemq.spring.Acknowledgment;
import io.pulsemq.spring.observation.MqObservations;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.jspecify.annotations.Nullable;
import org.springframework.messaging.converter.MessageConversionException;
import org.springframework.util.Assert;

/** Calls the listener, and gives each delivery its outcome. The same for streams and queues. */
final class Dispatcher {
  /** The delay of a retry after the error handler has failed. */
  private static final Duration RECOVERY_DELAY = Duration.ofSeconds(1);

  private static final Log LOG = LogFactory.getLog(MqListenerContainer.class);

  final LongAdder retries = new LongAdder();
  final LongAdder rejections = new LongAdder();
  private final MqListenerEndpoint endpoint;
  private final ContainerProperties properties;

  Dispatcher(MqListenerEndpoint endpoint, ContainerProperties properties) {
    this.endpoint = endpoint;
    this.properties = properties;
  }

  /** Deliveries whose turn comes when {@code proceed} no longer holds are given back. */
  void dispatch(List<? extends OpenDelivery> polled, BooleanSupplier proceed) {
    var sending = new ListenerSends(this::recover);
    deliverAll(polled, proceed, sending);
    sending.finishAll();
  }

  private void deliverAll(
      List<? extends OpenDelivery> polled, BooleanSupplier proceed, ListenerSends sending) {
    if (endpoint.batch() && polled.size() > 1 && proceed.getAsBoolean()) {
      Exception failure = deliver(polled, sending);
      if (failure == null) {
        return;
      }
      // Else the records beside a poisoned one would die with it.
      String text = endpoint.id() + ": a batch failed and will be retried one message at a time: ";
      polled.get(0).observation.scoped(() -> LOG.warn(text + Failures.printable(failure)));
    }
    for (OpenDelivery delivery : polled) {
      sending.finishEnded();
      if (delivery.isOpen() && proceed.getAsBoolean()) {
        Exception failure = deliver(List.of(delivery), sending);
        if (failure != null) {
          recover(delivery, failure);
        }
      } else if (delivery.claim()) {
        delivery.release();
      }
    }
  }

  private @Nullable Exception deliver(
      List<? extends OpenDelivery> deliveries, ListenerSends sending) {
    MqRecordFilter filter = properties.recordFilter;
    return filter == null
        ? invoke(deliveries, sending)
        : FilteredDeliveries.deliver(deliveries, filter, accepted -> invoke(accepted, sending));
  }

  private @Nullable Exception invoke(
      List<? extends OpenDelivery> deliveries, ListenerSends sending) {
    var acknowledgment = new Outcomes(deliveries, sending);
    var sends = new HandlerSends();
    try {
      Observation observation =
          MqObservations.process(
              properties.observationRegistry,
              deliveries.get(0).record(),
              endpoint.id(),
              endpoint.group());
      deliveries.forEach(delivery -> delivery.observation = observation);
      observation.observeChecked(
          () -> sends.collect(() -> callListener(deliveries, acknowledgment)));
    } catch (Exception e) {
      return e;
    } catch (StackOverflowError | AssertionError e) {
      // One record can cause these, and would stop the container again after every restart.
      return new ExecutionException(Failures.printable(e));
    } finally {
      acknowledgment.caller = null;
      // Listeners restore the flag after catching InterruptedException. It would fail the next
      // wait.
      Thread.interrupted();
      acknowledgment.resolveUnknownOutcome();
    }
    if (acknowledgment.isAborted()) {
      return new MqException(
          Code.TRANSACTION_ABORTED, "the listener returned, but its transaction was aborted");
    }
    return finish(acknowledgment, sends, sending);
  }

  /** Finishes a call whose listener has returned. The result is the failure of its sends. */
  private @Nullable Exception finish(
      Outcomes acknowledgment, HandlerSends sends, ListenerSends sending) {
    List<? extends OpenDelivery> deliveries = acknowledgment.deliveries;
    AckMode mode = properties.ackMode;
    boolean automatic = !mode.isManual() || acknowledgment.automatic;
    boolean stored = sends.ended().isDone() && !sends.hasFailed();
    if (!stored && deliveries.stream().anyMatch(OpenDelivery::isOpen)) {
      // The other calls wait here: a batch shares one wait, and these modes wait for the broker.
      if (deliveries.size() == 1 && mode != AckMode.RECORD && mode != AckMode.MANUAL_IMMEDIATE) {
        sending.add(deliveries.getFirst(), sends, automatic);
        return null;
      }
      sends.ended().join();
      if (sends.hasFailed()) {
        return sends.takeFailure();
      }
    }
    if (automatic) {
      acknowledgment.acknowledge();
    }
    if (mode == AckMode.RECORD) {
      confirm(() -> deliveries.forEach(OpenDelivery::sync));
    }
    return null;
  }

  private void callListener(List<? extends OpenDelivery> deliveries, Acknowledgment acknowledgment)
      throws Exception {
    JobCall.run(
        OpenDelivery.jobs(deliveries),
        () -> {
          endpoint.listener().onDeliveries(deliveries, acknowledgment);
          return null;
        });
  }

  /** Makes the success of a call ack its message, although the container has a manual ack mode. */
  static void acknowledgeOnSuccess(Acknowledgment acknowledgment) {
    if (acknowledgment instanceof Outcomes call) {
      call.automatic = true;
    } else {
      acknowledgment.acknowledge();
    }
  }

  /** A commit that fails is no failure of the listener: at worst the records come again. */
  void confirm(Runnable commit) {
    try {
      commit.run();
    } catch (MqException | CompletionException e) {
      LOG.warn(endpoint.id() + ": " + e.getMessage() + "; messages may be redelivered");
    }
  }

  /** Handles what an {@code @Async} call threw. A batch is nacked, as any job may be the cause. */
  void recoverAsync(OpenDelivery job, Throwable thrown, boolean alone) {
    if (alone && job.isOpen() && thrown instanceof Exception failure) {
      recover(job, failure);
    } else if (job.claim()) {
      retries.increment();
      job.retry(Duration.ZERO, Failures.reason(Failures.printable(thrown)));
    }
  }

  private void recover(OpenDelivery delivery, Exception thrown) {
    delivery.observation.scoped(() -> handleFailure(delivery, thrown));
  }

  private void handleFailure(OpenDelivery delivery, Exception thrown) {
    Throwable failure = Failures.printable(thrown);
    String what =
        endpoint.id() + " failed for " + delivery.record() + " on attempt " + delivery.attempt();
    if (!delivery.isOpen()) {
      // A recoverer would give up a record that is done, or that comes again.
      LOG.warn(
          what + ", after the message was already acknowledged, nacked or reassigned", failure);
      return;
    }
    var outcomes = new Outcomes(List.of(delivery), null);
    MqErrorHandler.Outcome outcome = decide(delivery, thrown);
    if (outcome instanceof MqErrorHandler.Retry retry) {
      LOG.warn(what + ": " + failure);
      outcomes.retry(retry.delay(), Failures.reason(failure));
    } else if (outcome instanceof MqErrorHandler.Recovered) {
      delivery.acknowledgeIfOpen();
    } else if (thrown instanceof MessageConversionException) {
      LOG.error(what + ": " + failure);
      if (delivery.claim()) {
        count(delivery.rejectUndecodable(failure.toString(), skipsUndecodable()));
      }
    } else {
      LOG.error(what + " and rejects it", failure);
      outcomes.deadLetter(Failures.reason(failure));
    }
  }

  /** An application asks to skip undecodable messages by the setting, or with its own handler. */
  private boolean skipsUndecodable() {
    return properties.skipUndecodable || !(properties.errorHandler instanceof DefaultErrorHandler);
  }

  private void count(boolean rejected) {
    (rejected ? rejections : retries).increment();
  }

  private MqErrorHandler.Outcome decide(Delivery delivery, Exception failure) {
    try {
      return properties.errorHandler.handle(delivery, failure);
    } catch (RuntimeException e) {
      LOG.error("the error handler for " + endpoint.id() + " failed", e);
      return new MqErrorHandler.Retry(RECOVERY_DELAY);
    }
  }

  private final class Outcomes implements Acknowledgment {
    private final List<? extends OpenDelivery> deliveries;
    private final @Nullable ListenerSends earlierCalls;
    private volatile @Nullable Thread caller = Thread.currentThread();

    /** Whether this call of the listener has used a transaction. */
    private boolean transacted;

    private boolean automatic;

    Outcomes(List<? extends OpenDelivery> deliveries, @Nullable ListenerSends earlierCalls) {
      this.deliveries = deliveries;
      this.earlierCalls = earlierCalls;
    }

    @Override
    public void acknowledge() {
      requireNoOpenTransaction();
      deliveries.forEach(OpenDelivery::acknowledgeIfOpen);
      // Syncing a job acks it, which would be wrong if its transaction did not commit.
      if (properties.ackMode == AckMode.MANUAL_IMMEDIATE && !any(Transaction.State.UNKNOWN)) {
        deliveries.forEach(OpenDelivery::sync);
      }
    }

    @Override
    public void acknowledgeIn(Transaction tx) {
      Assert.state(
          caller == Thread.currentThread(), "acknowledgeIn must be called within the listener");
      if (earlierCalls != null) {
        // Their open messages would abort the transaction. If one is retried, the ack below fails.
        earlierCalls.finishAll();
      }
      transacted = true;
      // If one ack fails, the abort must also apply to the messages after it.
      deliveries.forEach(delivery -> delivery.setTransaction(tx));
      deliveries.forEach(delivery -> delivery.acknowledgeIn(tx));
    }

    private boolean any(Transaction.State state) {
      return transacted && deliveries.stream().anyMatch(delivery -> delivery.is(state));
    }

    /** The client would drop a second outcome, and the listener would never know. */
    private void requireNoOpenTransaction() {
      Assert.state(
          caller == null || !any(Transaction.State.OPEN),
          "an open transaction has acknowledged the message: to choose another outcome, abort the"
              + " transaction by throwing an exception, and call this method afterward");
    }

    /** Another outcome aborts a job's transaction. On the listener's thread, it can't be late. */
    private void requireAbortable() {
      if (!endpoint.queue() || caller != Thread.currentThread()) {
        requireNoOpenTransaction();
      }
    }

    private void requireUnacknowledged() {
      Assert.state(
          !deliveries.stream().allMatch(OpenDelivery::isAcknowledged),
          "the message is already acknowledged, so it cannot be nacked, rejected or snoozed:"
              + " acknowledge it only after the work has succeeded");
    }

    void resolveUnknownOutcome() {
      if (transacted) {
        deliveries.stream()
            .filter(delivery -> delivery.is(Transaction.State.UNKNOWN))
            .forEach(OpenDelivery::redeliverUnlessCommitted);
      }
    }

    /** Returns whether the transaction was aborted, and the listener chose no other outcome. */
    boolean isAborted() {
      return transacted
          && deliveries.stream()
              .anyMatch(delivery -> delivery.isOpen() && delivery.is(Transaction.State.ABORTED));
    }

    @Override
    public void nack(Duration delay) {
      Assert.isTrue(!delay.isNegative(), "the nack delay must not be negative");
      requireUnacknowledged();
      retry(delay, "");
    }

    void retry(Duration delay, String reason) {
      fail(
          delivery -> {
            retries.increment();
            delivery.retry(delay, reason);
          });
    }

    @Override
    public void reject(String reason) {
      requireUnacknowledged();
      deadLetter(reason);
    }

    void deadLetter(String reason) {
      fail(delivery -> count(delivery.reject(reason)));
    }

    @Override
    public void snooze(Duration delay) {
      requireAbortable();
      requireUnacknowledged();
      deliveries.forEach(delivery -> delivery.snooze(delay));
    }

    private void fail(Consumer<OpenDelivery> outcome) {
      Assert.state(
          endpoint.queue() || caller == Thread.currentThread(),
          "in a consumer group, nack and reject must be called within the listener");
      requireAbortable();
      for (OpenDelivery delivery : deliveries) {
        if (delivery.claim()) {
          outcome.accept(delivery);
        }
      }
    }
  }
}
