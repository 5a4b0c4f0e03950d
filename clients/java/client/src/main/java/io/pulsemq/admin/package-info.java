/** Topics, groups and dead letters. */
@NullMarked
package io.pulsemq.admin;

import org.jspecify.annotations.NullMarked;
