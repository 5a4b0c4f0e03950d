package io.pulsemq.admin;

import io.pulsemq.Partition;
import io.pulsemq.protocol.JobStatus;
import java.time.Instant;
import org.jspecify.annotations.Nullable;

/**
 * What has happened to a job in a queue group.
 *
 * @param partition null if the job is scheduled or unknown
 * @param attempts 0 if the job is done or deleted
 * @param worker the member that holds the lease, or empty
 * @param until when the job is due or its lease ends, or null
 * @param error the last error, or empty
 * @param deadLetterPartition null if the job has no dead-lettered message
 */
public record JobInfo(
    State state,
    @Nullable Partition partition,
    long offset,
    int attempts,
    String worker,
    @Nullable Instant until,
    String error,
    String stackTrace,
    @Nullable Partition deadLetterPartition,
    long deadLetterOffset) {
  /** The states of a job. They are described in docs/queues/find-a-job.md. */
  public enum State {
    // These are in the order of their numbers in the protocol.
    UNKNOWN,
    SCHEDULED,
    READY,
    IN_FLIGHT,
    RETRYING,
    DONE,
    DEAD,
    DELETED,
    REPLAYED,
    DISCARDED,
    OUTCOME_UNKNOWN
  }

  static JobInfo of(String topic, JobStatus job) {
    return new JobInfo(
        job.state() < State.values().length ? State.values()[job.state()] : State.UNKNOWN,
        job.offset() < 0 ? null : new Partition(topic, (int) job.partition()),
        job.offset(),
        (int) job.attempts(),
        job.memberId(),
        job.untilMs() < 0 ? null : Instant.ofEpochMilli(job.untilMs()),
        job.reason(),
        job.stack(),
        job.deadLetterTopic().isEmpty()
            ? null
            : new Partition(job.deadLetterTopic(), (int) job.deadLetterPartition()),
        job.deadLetterOffset());
  }
}
