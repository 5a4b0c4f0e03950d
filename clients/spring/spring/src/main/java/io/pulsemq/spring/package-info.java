/** The main application API: the template, the listener annotation and their argument types. */
@NullMarked
package io.pulsemq.spring;

import org.jspecify.annotations.NullMarked;
