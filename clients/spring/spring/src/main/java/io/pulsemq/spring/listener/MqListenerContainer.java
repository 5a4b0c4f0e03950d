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

/**
 * A container that runs one listener on its own threads. These threads keep the JVM alive. If the
 * listener fails and no other non-daemon thread is running, the JVM exits with code 1.
 */
public abstract class MqListenerContainer implements SmartLifecycle {
  /** The lifecycle phase of listeners. They start after most other beans and stop before them. */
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
    volatile boolean stopRequested;
  }

  MqListenerContainer(
      MqClient client, MqListenerEndpoint endpoint, ContainerProperties properties) {
    this.client = client;
    this.endpoint = endpoint;
    this.properties = properties;
    dispatcher = new Dispatcher(endpoint, properties);
  }

  abstract List<? extends Worker> createWorkers();

  /** Returns the endpoint that this container serves. */
  public MqListenerEndpoint getEndpoint() {
    return endpoint;
  }

  /** Returns this container's settings. Change them only while it is stopped. */
  public ContainerProperties getContainerProperties() {
    return properties;
  }

  /**
   * Returns the error that stopped the container or one of its partitions since the last start, if
   * any.
   */
  public Optional<Throwable> getFailure() {
    return Optional.ofNullable(failure);
  }

  /** Returns the number of retries so far. */
  public long getRetries() {
    return dispatcher.retries.sum();
  }

  /** Returns the number of messages that failed permanently. */
  public long getRejections() {
    return dispatcher.rejections.sum();
  }

  /** Pauses the listener after its current calls finish. The consumers stay in their group. */
  public void pause() {
    paused = true;
  }

  /** Resumes a paused listener. */
  public void resume() {
    paused = false;
  }

  /** Returns whether the listener is paused. */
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
      var named = new MqException("listener '" + endpoint.id() + "' cannot read its topic", e);
      if (properties.missingTopicsFatal) {
        throw named;
      }
      LOG.warn(named.getMessage() + " yet and will keep trying");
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
        if (e instanceof MqException known && known.kind() == MqException.Kind.INTERRUPTED) {
          // Only the stopping flag ends this loop, never an interrupt.
          Thread.interrupted();
        } else if (!current.stopping.get()) {
          LOG.error("listener '" + endpoint.id() + "' failed and is stopping", e);
          failure = e;
          beginStop(current);
          if (!(e instanceof MqException known && known.kind() == MqException.Kind.CLOSED)) {
            new FailureExit(endpoint.id(), () -> current.stopRequested || run != current).start();
          }
        }
      }
    }
    // The interrupt was meant for the listener, and would cut the last commit short.
    Thread.interrupted();
    dispatcher.confirm(() -> worker.close(CLOSE_TIMEOUT));
  }

  /**
   * Waits for current listener calls to finish, then commits and leaves the group. When called from
   * within the listener, it returns without waiting.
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
    current.stopRequested = true;
    beginStop(current);
    return current.stopped;
  }

  private void beginStop(Run current) {
    if (current.stopping.compareAndSet(false, true)) {
      new Thread(() -> awaitEnd(current), endpoint.id() + "-stop").start();
    }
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
        LOG.warn(
            thread.getName()
                + " did not finish within the shutdown timeout: its message will be redelivered");
        thread.interrupt();
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      current.stopped.complete(null);
    }
  }
}
