/** Support for testing applications against a real broker. */
@NullMarked
package io.pulsemq.spring.test;

import org.jspecify.annotations.NullMarked;
