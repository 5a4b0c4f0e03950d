/** Between objects and the values of records. */
@NullMarked
package io.pulsemq.spring.convert;

import org.jspecify.annotations.NullMarked;
