/** Sending records. */
@NullMarked
package io.pulsemq.producer;

import org.jspecify.annotations.NullMarked;
