/** Consumers that read partitions in order, alone or in a consumer group. */
@NullMarked
package io.pulsemq.consumer;

import org.jspecify.annotations.NullMarked;
