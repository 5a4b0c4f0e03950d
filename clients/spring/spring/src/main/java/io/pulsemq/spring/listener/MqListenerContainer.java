package io.pulsemq.spring.listener;

import static java.util.concurrent.CompletableFuture.completedFuture;

import io.pulsemq.MqClient;
import io.pulsemq.MqException;
import io.pulsemq.consumer.PartitionException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.jspecify.annotations.Nullable;
import org.springframework.context.SmartLifecycle;

/** Runs one listener on threads of its own, which keep the application alive. */
public abstract class MqListenerContainer implements SmartLifecycle {
  /** Listeners start after nearly everything else, and stop before it. */
  public static final int PHASE = Integer.MAX_VALUE - 100;

  /** How soon an idle thread notices a stop, a resume or the end of a delay. */
  static final Duration POLL_TIMEOUT = Duration.ofMillis(100);

  static final Log LOG = LogFactory.getLog(MqListenerContainer.class);
  private static final Duration CLOSE_TIMEOUT = Duration.ofSeconds(5);

  final MqClient client;
  final MqListenerEndpoint endpoint;
  final ContainerProperties properties;
  final Dispatcher dispatcher;
  private volatile @Nullable Run run;
  private volatile boolean paused;
  private volatile @Nullable Throwable failure;

  /** What one thread does. */
  interface Worker {
    /** Polls once, and dispatches what has come. */
    void poll(BooleanSupplier proceed);

    void close(Duration timeout);
  }

  /** From one start until its threads have ended. */
  private static final class Run {
    final Map<Thread, Worker> threads = new HashMap<>();
    final AtomicBoolean stopping = new AtomicBoolean();
    final CompletableFuture<Void> stopped = new CompletableFuture<>();
  }

  MqListenerContainer(
      MqClient client, MqListenerEndpoint endpoint, ContainerProperties properties) {
    this.client = client;
    this.endpoint = endpoint;
    this.properties = properties;
    dispatcher = new Dispatcher(endpoint, properties);
  }

  abstract List<? extends Worker> createWorkers();

  /** What it listens to. */
  public MqListenerEndpoint getEndpoint() {
    return endpoint;
  }

  /** Its own settings; change them while it is stopped. */
  public ContainerProperties getContainerProperties() {
    return properties;
  }

  /** What has stopped the container, or one of its partitions, since it was last started. */
  public Optional<Throwable> getFailure() {
    return Optional.ofNullable(failure);
  }

  /** How many records were given back to come again. */
  public long getRetries() {
    return dispatcher.retries.sum();
  }

  /** How many records were given up. */
  public long getRejections() {
    return dispatcher.rejections.sum();
  }

  /** Calls the listener no more after the calls that are under way. It stays in its group. */
  public void pause() {
    paused = true;
  }

  /** Goes on where it was paused. */
  public void resume() {
    paused = false;
  }

  /** Whether it is paused. */
  public boolean isPaused() {
    return paused;
  }

  @Override
  public boolean isRunning() {
    Run current = run;
    return current != null && !current.stopping.get();
  }

  @Override
  public boolean isAutoStartup() {
    return properties.autoStartup;
  }

  @Override
  public int getPhase() {
    return PHASE;
  }

  @Override
  public synchronized void start() {
    if (isRunning()) {
      return;
    }
    endpoint.topics().forEach(this::checkTopic);
    Run next = new Run();
    for (Worker worker : createWorkers()) {
      Thread thread =
          new Thread(() -> work(next, worker), endpoint.id() + "-" + next.threads.size());
      thread.setDaemon(false);
      next.threads.put(thread, worker);
    }
    failure = null;
    run = next;
    next.threads.keySet().forEach(Thread::start);
  }

  private void checkTopic(String topic) {
    try {
      client.admin().partitions(topic);
    } catch (MqException e) {
      var named = new MqException("listener '" + endpoint.id() + "' cannot read", e);
      if (properties.missingTopicsFatal) {
        throw named;
      }
      LOG.warn(named.getMessage() + "; it waits for that to change");
    }
  }

  private void work(Run current, Worker worker) {
    while (!current.stopping.get()) {
      try {
        worker.poll(() -> !current.stopping.get() && !paused);
      } catch (PartitionException e) {
        LOG.error(endpoint.id() + ": " + e.getMessage());
        if (e.stopped()) {
          failure = e;
        }
      } catch (RuntimeException | Error e) {
        if (!current.stopping.get()) {
          LOG.error("listener '" + endpoint.id() + "' stops", e);
          failure = e;
          stop(current);
        }
      }
    }
    // The interrupt was meant for the listener, and would cut the last commit short.
    Thread.interrupted();
    dispatcher.confirm(() -> worker.close(CLOSE_TIMEOUT));
  }

  /**
   * Lets the calls that are under way end, commits and leaves. Within the listener it does not
   * wait.
   */
  @Override
  public void stop() {
    Run current = run;
    CompletableFuture<Void> stopped = stop(current);
    if (current != null && !current.threads.containsKey(Thread.currentThread())) {
      stopped.join();
    }
  }

  @Override
  public void stop(Runnable callback) {
    stop(run).thenRun(callback);
  }

  private CompletableFuture<Void> stop(@Nullable Run current) {
    if (current == null) {
      return completedFuture(null);
    }
    if (current.stopping.compareAndSet(false, true)) {
      new Thread(() -> awaitEnd(current), endpoint.id() + "-stop").start();
    }
    return current.stopped;
  }

  private void awaitEnd(Run current) {
    long deadline = System.nanoTime() + properties.shutdownTimeout.toNanos();
    try {
      for (Thread thread : current.threads.keySet()) {
        TimeUnit.NANOSECONDS.timedJoin(thread, deadline - System.nanoTime());
      }
      List<Thread> late = current.threads.keySet().stream().filter(Thread::isAlive).toList();
      // Closed first, so that what the interrupt makes a listener throw has no outcome.
      late.forEach(
          thread -> dispatcher.confirm(() -> current.threads.get(thread).close(Duration.ZERO)));
      for (Thread thread : late) {
        LOG.warn(thread.getName() + " has not ended in time: its record will come again");
        thread.interrupt();
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      current.stopped.complete(null);
    }
  }
}
