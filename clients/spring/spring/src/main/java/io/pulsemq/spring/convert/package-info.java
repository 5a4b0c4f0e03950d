/** Conversion between objects and message values. */
@NullMarked
package io.pulsemq.spring.convert;

import org.jspecify.annotations.NullMarked;
