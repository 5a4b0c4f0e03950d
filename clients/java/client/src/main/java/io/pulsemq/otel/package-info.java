/** OpenTelemetry support. Only this package needs {@code opentelemetry-api} on the class path. */
@NullMarked
package io.pulsemq.otel;

import org.jspecify.annotations.NullMarked;
