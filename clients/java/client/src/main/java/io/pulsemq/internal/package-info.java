/** Connections, metadata and group membership. Not API: it changes without notice. */
@NullMarked
package io.pulsemq.internal;

import org.jspecify.annotations.NullMarked;
