/** Metrics and tracing with Micrometer. */
@NullMarked
package io.pulsemq.spring.observation;

import org.jspecify.annotations.NullMarked;
