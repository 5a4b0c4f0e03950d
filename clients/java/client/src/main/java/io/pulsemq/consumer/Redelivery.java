package io.pulsemq.consumer;

/** For internal use by listener containers. Applications call {@link GroupConsumer#putBack}. */
public final class Redelivery {
  private Redelivery() {}

  /** Fetches a partition again from a record. Unlike a seek, this keeps earlier records open. */
  public static void from(GroupConsumer consumer, ConsumerRecord record) {
    consumer.handout.positions.redeliver(record);
  }
}
