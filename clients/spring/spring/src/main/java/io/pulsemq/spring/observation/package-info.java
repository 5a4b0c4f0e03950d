/** Timers, traces and gauges through Micrometer. */
@NullMarked
package io.pulsemq.spring.observation;

import org.jspecify.annotations.NullMarked;
