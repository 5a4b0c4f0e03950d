/** Listener containers and error handling. */
@NullMarked
package io.pulsemq.spring.listener;

import org.jspecify.annotations.NullMarked;
