/** Workers that process a topic as a work queue. */
@NullMarked
package io.pulsemq.queue;

import org.jspecify.annotations.NullMarked;
