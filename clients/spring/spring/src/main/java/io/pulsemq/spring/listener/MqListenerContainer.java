package io.pulsemq.spring.listener;

import static java.util.concurrent.CompletableFuture.completedFuture;

import io.pulsemq.MqClient;
import io.pulsemq.MqException;
import io.pulsemq.consumer.PartitionException;
import io.pulsemq.internal.Deadline;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import java.util.function.Supplier;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.jspecify.annotations.Nullable;
import org.springframework.context.SmartLifecycle;

/**
 * A container that runs one listener. It keeps the JVM alive, even with virtual threads. If the
 * listener fails and no other non-daemon thread is running, the JVM exits with code 1. It always
 * exits once a password that used to work has been wrong for 30 seconds.
 */
public abstract class MqListenerContainer implements SmartLifecycle {
  /** The lifecycle phase of listeners. They start after most other beans and stop before them. */
  public static final int PHASE = Integer.MAX_VALUE - 100;

  /** How soon a waiting thread notices a stop, a resume or the end of a delay. */
  static final Duration POLL_TIMEOUT = Duration.ofMillis(100);

  static final Log LOG = LogFactory.getLog(MqListenerContainer.class);
  private static final Duration START_TIMEOUT = Duration.ofSeconds(10);
  private static final Duration CLOSE_TIMEOUT = Duration.ofSeconds(5);

  final MqClient client;
  final MqListenerEndpoint endpoint;
  final ContainerProperties properties;
  final Dispatcher dispatcher;
  final ThreadLocal<Boolean> inAsyncCall = ThreadLocal.withInitial(() -> false);
  private volatile @Nullable Run run;
  private volatile boolean paused;
  private volatile @Nullable Throwable failure;

  /** What one thread does. */
  interface Worker {
    /** Polls once, and dispatches what has come. */
    void poll(BooleanSupplier proceed);

    /** Returns an error that the consumer is still retrying, if any. */
    Optional<MqException> temporaryFailure();

    /** Closes a consumer that all threads share. The container's thread calls this at a stop. */
    default void drain(Duration timeout) {}

    /** Waits for the calls that run on other threads, until the worker is closed. */
    default void awaitCalls() {}

    /** Closes the thread's own consumer. */
    default void close(Duration timeout) {}
  }

  /** From one start until its threads have ended. */
  private static final class Run {
    final List<WorkerTask> tasks = new ArrayList<>();
    final CompletableFuture<Void> stopping = new CompletableFuture<>();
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
   * any. A temporary error is returned only until the listener has resumed.
   */
  public Optional<Throwable> getFailure() {
    Run current = run;
    if (failure != null || current == null || current.stopping.isDone()) {
      return Optional.ofNullable(failure);
    }
    return current.tasks.stream()
        .<Throwable>flatMap(task -> task.worker.temporaryFailure().stream())
        .findFirst();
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
    return current != null && !current.stopping.isDone();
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
      String name = endpoint.id() + "-" + next.tasks.size();
      next.tasks.add(new WorkerTask(name, worker, () -> work(next, worker)));
    }
    failure = null;
    run = next;
    startThread(endpoint.id() + "-container", () -> awaitEnd(next));
    Executor executor = properties.taskExecutor;
    if (executor == null) {
      next.tasks.forEach(task -> startThread(task.name, task));
    } else {
      submit(next, executor);
    }
  }

  private static void startThread(String name, Runnable task) {
    Thread thread = new Thread(task, name);
    thread.setDaemon(false);
    thread.start();
  }

  /** A task that waited in the executor's queue would own partitions without reading them. */
  private void submit(Run next, Executor executor) {
    try {
      next.tasks.forEach(executor::execute);
      if (!await(next, task -> task.started, START_TIMEOUT)) {
        throw new IllegalStateException("the executor did not start them within " + START_TIMEOUT);
      }
    } catch (RuntimeException e) {
      for (WorkerTask task : next.tasks) {
        if (task.cancel()) {
          dispatcher.confirm(() -> task.worker.close(Duration.ZERO));
        }
      }
      stop(next);
      throw new IllegalStateException(
          "listener '%s' needs %d free threads from its task executor: %s"
              .formatted(endpoint.id(), next.tasks.size(), e.getMessage()),
          e);
    }
  }

  /** Returns whether every task reached the state in time. */
  private static boolean await(
      Run current, Function<WorkerTask, CompletableFuture<Void>> state, Duration timeout) {
    return CompletableFuture.allOf(
            current.tasks.stream().map(state).toArray(CompletableFuture<?>[]::new))
        .thenApply(done -> true)
        .completeOnTimeout(false, timeout.toMillis(), TimeUnit.MILLISECONDS)
        .join();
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

  /** Returns no messages after a temporary error, because the consumer keeps trying. */
  final <T> List<T> tryPoll(Supplier<List<T>> poll) {
    try {
      return poll.get();
    } catch (MqException e) {
      if (!e.temporary()) {
        throw e;
      }
      LOG.error(endpoint.id() + ": " + e.getMessage());
      return List.of();
    }
  }

  private void work(Run current, Worker worker) {
    while (!current.stopping.isDone()) {
      try {
        worker.poll(() -> !current.stopping.isDone() && !paused);
      } catch (PartitionException e) {
        LOG.error(endpoint.id() + ": " + e.getMessage());
        if (e.stopped()) {
          failure = e;
        }
      } catch (RuntimeException | Error e) {
        if (e instanceof MqException known && known.kind() == MqException.Kind.INTERRUPTED) {
          // Only the stopping flag ends this loop, never an interrupt.
          Thread.interrupted();
        } else if (!current.stopping.isDone()) {
          LOG.error("listener '" + endpoint.id() + "' failed and is stopping", e);
          failure = e;
          current.stopping.complete(null);
          if (!(e instanceof MqException known && known.kind() == MqException.Kind.CLOSED)) {
            new FailureExit(endpoint.id(), e, () -> current.stopRequested || run != current)
                .start();
          }
        }
      }
    }
    worker.awaitCalls();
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
    if (current != null
        && !inAsyncCall.get()
        && current.tasks.stream().noneMatch(WorkerTask::isCurrentThread)) {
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
    current.stopping.complete(null);
    return current.stopped;
  }

  private void awaitEnd(Run current) {
    try {
      current.stopping.join();
      Deadline deadline = Deadline.after(properties.shutdownTimeout);
      current.tasks.forEach(task -> task.worker.drain(deadline.remaining()));
      await(current, task -> task.ended, deadline.remaining());
      List<WorkerTask> late = current.tasks.stream().filter(task -> !task.ended.isDone()).toList();
      // Closed first, so that what the interrupt makes a listener throw has no outcome.
      late.stream().map(this::closeInBackground).toList().forEach(CompletableFuture::join);
      for (WorkerTask task : late) {
        LOG.warn(
            task.name
                + " did not finish within the shutdown timeout: its message will be redelivered");
        task.interrupt();
      }
    } finally {
      current.stopped.complete(null);
    }
  }

  /** Each close takes seconds while the brokers are down, so they run in parallel. */
  private CompletableFuture<Void> closeInBackground(WorkerTask task) {
    return CompletableFuture.runAsync(
        () -> dispatcher.confirm(() -> task.worker.close(Duration.ZERO)),
        close -> startThread(task.name + "-close", close));
  }
}
