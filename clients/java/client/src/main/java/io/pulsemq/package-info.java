/** The PulseMQ client. Start with {@link io.pulsemq.MqClient}. */
@NullMarked
package io.pulsemq;

import org.jspecify.annotations.NullMarked;
