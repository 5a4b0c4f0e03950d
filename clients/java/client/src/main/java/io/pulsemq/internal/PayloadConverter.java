package io.pulsemq.internal;

import io.pulsemq.serialization.Serializer;

/** A framework's serializer, which has its own format for the messages of a transaction. */
public interface PayloadConverter extends Serializer {
  /** Returns the message value for an object or a string that a transaction sends. */
  byte[] convert(Object payload);
}
