/** Record batches and their codecs, as in docs/protocol/record-batch.md. Not API. */
@NullMarked
package io.pulsemq.internal.batch;

import org.jspecify.annotations.NullMarked;
