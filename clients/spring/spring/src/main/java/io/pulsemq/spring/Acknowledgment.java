package io.pulsemq.spring;

import java.time.Duration;

/** Says what becomes of the record, or the whole batch, that a listener was called with. */
public interface Acknowledgment {
  /** It is done; in a stream group, so is all before it in its partition. For any thread. */
  void acknowledge();

  /**
   * It comes again after the delay. In a stream group its partition waits meanwhile, and the call
   * has to be made within the listener.
   */
  void nack(Duration delay);

  /** It goes to the dead-letter topic. In a stream group, to be called within the listener. */
  void reject(String reason);
}
