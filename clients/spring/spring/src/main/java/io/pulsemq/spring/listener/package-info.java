/** The containers that run listeners, and what they do when one fails. */
@NullMarked
package io.pulsemq.spring.listener;

import org.jspecify.annotations.NullMarked;
