/** What an application's code uses: the template, the listener annotation and their arguments. */
@NullMarked
package io.pulsemq.spring;

import org.jspecify.annotations.NullMarked;
