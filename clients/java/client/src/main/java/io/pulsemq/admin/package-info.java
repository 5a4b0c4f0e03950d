/** The admin API for topics, groups, schedules and dead letters. */
@NullMarked
package io.pulsemq.admin;

import org.jspecify.annotations.NullMarked;
