/** Request and reply. Requesters and responders in different SDKs work together. */
@NullMarked
package io.pulsemq.reply;

import org.jspecify.annotations.NullMarked;
