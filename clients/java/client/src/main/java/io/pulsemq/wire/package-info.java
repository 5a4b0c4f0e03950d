/**
 * Encoding and decoding of protocol payloads, as described in docs/protocol/types.md. The generated
 * classes in {@code io.pulsemq.protocol} depend only on this package.
 */
package io.pulsemq.wire;
