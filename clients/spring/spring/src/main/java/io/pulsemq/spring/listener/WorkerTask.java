package io.pulsemq.spring.listener;

import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;
import org.springframework.util.Assert;

/** One worker's loop, as a task for an executor whose threads may be reused for other tasks. */
final class WorkerTask implements Runnable {
  final String name;
  final MqListenerContainer.Worker worker;
  final CompletableFuture<Void> started = new CompletableFuture<>();
  final CompletableFuture<Void> ended = new CompletableFuture<>();
  private final Runnable loop;
  private final Thread submitter = Thread.currentThread();
  private @Nullable Thread thread;

  WorkerTask(String name, MqListenerContainer.Worker worker, Runnable loop) {
    this.name = name;
    this.worker = worker;
    this.loop = loop;
  }

  @Override
  public void run() {
    Assert.state(Thread.currentThread() != submitter, "the executor ran it on the calling thread");
    synchronized (this) {
      if (!started.complete(null)) {
        return;
      }
      thread = Thread.currentThread();
    }
    try {
      loop.run();
    } finally {
      synchronized (this) {
        thread = null;
      }
      ended.complete(null);
    }
  }

  /** Keeps the task from starting, and returns false if it already has. */
  synchronized boolean cancel() {
    return started.cancel(false) && ended.complete(null);
  }

  synchronized boolean isCurrentThread() {
    return thread == Thread.currentThread();
  }

  synchronized void interrupt() {
    if (thread != null) {
      thread.interrupt();
    }
  }
}
