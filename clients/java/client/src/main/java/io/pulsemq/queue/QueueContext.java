package io.pulsemq.queue;

import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Loop;

/**
 * What the parts of one queue consumer share. The inbox's monitor guards them all.
 *
 * @param results completes the futures that the application has, outside of the monitor
 */
record QueueContext(Cluster cluster, QueueConsumer.Settings settings, Loop loop, Outcomes results) {
  String group() {
    return settings.membership().group();
  }
}
