package io.pulsemq.admin;

import io.pulsemq.Partition;

/** The records of a partition that a queue group has not settled, by their state. */
public record QueueInfo(
    Partition partition, long available, long leased, long delayed, long dying, long dead) {}
