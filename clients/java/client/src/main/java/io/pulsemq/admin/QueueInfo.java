package io.pulsemq.admin;

import io.pulsemq.Partition;

/**
 * A queue group's job counts in one partition.
 *
 * @param available jobs that are ready for delivery
 * @param leased jobs that are in flight
 * @param delayed jobs that are waiting for a retry
 * @param dying jobs that are being dead-lettered
 * @param dead jobs that failed permanently
 * @param keyWaiting jobs that are waiting for an earlier job with the same key
 * @param hold what is blocking delivery, as a {@link io.pulsemq.protocol.QueueHold} constant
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
