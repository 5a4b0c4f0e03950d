/** The producer and its message types. */
@NullMarked
package io.pulsemq.producer;

import org.jspecify.annotations.NullMarked;
