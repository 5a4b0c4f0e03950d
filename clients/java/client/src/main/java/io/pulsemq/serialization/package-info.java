/** Conversion between application objects and message values. */
@NullMarked
package io.pulsemq.serialization;

import org.jspecify.annotations.NullMarked;
