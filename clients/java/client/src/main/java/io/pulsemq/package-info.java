/** The client of PulseMQ. Everything begins at {@link io.pulsemq.MqClient}. */
@NullMarked
package io.pulsemq;

import org.jspecify.annotations.NullMarked;
