package io.pulsemq.admin;

import io.pulsemq.Partition;

/**
 * The records of a partition that a queue group has not settled, by their state. The hold says what
 * keeps deliveries back: one of {@link io.pulsemq.protocol.QueueHold}.
 */
public record QueueInfo(
    Partition partition,
    long available,
    long leased,
    long delayed,
    long dying,
    long dead,
    long keyWaiting,
    int hold) {}
