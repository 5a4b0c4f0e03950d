/** Reading partitions in order, alone or as a member of a stream group. */
@NullMarked
package io.pulsemq.consumer;

import org.jspecify.annotations.NullMarked;
