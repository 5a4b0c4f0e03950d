/** Working through records as jobs, as a member of a queue group. */
@NullMarked
package io.pulsemq.queue;

import org.jspecify.annotations.NullMarked;
