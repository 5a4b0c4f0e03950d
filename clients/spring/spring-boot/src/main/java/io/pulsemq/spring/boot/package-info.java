/** Auto-configuration based on the properties under {@code mq}. */
@NullMarked
package io.pulsemq.spring.boot;

import org.jspecify.annotations.NullMarked;
