package io.pulsemq.internal;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/** The frames that a connection has yet to write, held back by the broker's window. */
final class Outbox {
  private final Deque<Frame> control = new ArrayDeque<>();
  private final Deque<Frame> requests = new ArrayDeque<>();

  /** The sizes of the requests that count against the window, by id. */
  private final Map<Long, Integer> unanswered = new HashMap<>();

  private long unansweredBytes;
  private long windowBytes;
  private long windowRequests;
  private boolean closed;

  /** The ID of the latest watch. The broker ends an earlier one when this one arrives. */
  private long watchId;

  /** Queues a frame that does not count against the window. */
  synchronized void addControl(Frame frame) {
    control.add(frame);
    notifyAll();
  }

  synchronized void addRequest(Frame frame) {
    requests.add(frame);
    if (ready()) {
      notifyAll();
    }
  }

  /**
   * Queues a request that leaves the window when it is written. Otherwise its wait would delay a
   * batch that needs the whole window.
   */
  synchronized void addWatch(Frame frame) {
    watchId = frame.id();
    addRequest(frame);
  }

  synchronized void window(long bytes, long count) {
    windowBytes = bytes;
    windowRequests = count;
    notifyAll();
  }

  /** Frees a request's share of the window, and returns its size. */
  synchronized int answered(long id) {
    int bytes = Objects.requireNonNullElse(unanswered.remove(id), 0);
    unansweredBytes -= bytes;
    if (!requests.isEmpty()) {
      notifyAll();
    }
    return bytes;
  }

  /** Whether {@link #take} would return at once. */
  synchronized boolean ready() {
    if (closed || !control.isEmpty()) {
      return true;
    }
    Frame next = requests.peek();
    return next != null
        && (unanswered.isEmpty()
            || unanswered.size() < windowRequests
                && unansweredBytes + next.payloadBytes() <= windowBytes);
  }

  /** Waits for a frame that may be written; null once it is closed. */
  synchronized @Nullable Frame take() {
    Deadline.never().await(this, this::ready);
    if (closed) {
      return null;
    }
    if (!control.isEmpty()) {
      return control.remove();
    }
    Frame frame = requests.remove();
    if (frame.id() != watchId) {
      unanswered.put(frame.id(), frame.payloadBytes());
      unansweredBytes += frame.payloadBytes();
    }
    return frame;
  }

  synchronized void close() {
    closed = true;
    requests.clear();
    notifyAll();
  }
}
