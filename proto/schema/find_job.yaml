command: FIND_JOB
number: 38
version: 1
answered: true
errors: [INVALID_NAME, INVALID_REQUEST, UNKNOWN_GROUP, GROUP_KIND_MISMATCH, UNKNOWN_TOPIC, INVALID_PARTITION, NOT_LEADER, PARTITION_UNAVAILABLE, CORRUPT_RECORD, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Looks up a job in a queue group, by its offset or by its message ID.

  A lookup can take several requests, because the broker may have to search other partitions, the topic's scheduled
  messages or its dead-letter topic. While the response has a `next_topic`, send the request again to the leader of
  `next_partition` in that topic. Set `topic_id`, `partition` and `cursor` from the response, and keep the other fields.
  The first response without a `next_topic` has the result.

  To look up an ID, start at any partition of the topic. The search is fastest if you start at the partition that
  [the ID selects](partitioner.md). The broker knows an ID while its message is scheduled, and for `dedup.window.ms`
  after the message is stored.
request:
  doc: Identifies the job.
  fields:
    - {name: group, type: string, doc: 'The group name.'}
    - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
    - {name: partition, type: u32, doc: 'The partition number.'}
    - {name: offset, type: i64, doc: 'The job''s offset. Ignored if `id` is set.'}
    - {name: id, type: bytes, doc: 'The job''s message ID, or empty to look up the offset.'}
    - {name: cursor, type: bytes, doc: 'The cursor from the previous response, or empty in the first request.'}
    - {name: lease_only, type: bool, doc: 'Only check whether the job is leased. The broker then reads no messages, and may report a job that is not leased as unknown.'}
response:
  doc: Carries the result, or says where the lookup continues.
  fields:
    - {name: next_topic, type: string, doc: 'The name of the topic to send the next request to, or empty if `job` is the result.'}
    - {name: next_partition, type: u32, doc: 'The partition to send the next request to.'}
    - {name: cursor, type: bytes, doc: 'The cursor for the next request.'}
    - {name: job, type: job_status, doc: 'The result. Ignore it if next_topic is set.'}
structs:
  - name: job_status
    doc: The state of a job in a queue group.
    fields:
      - {name: state, type: job_state, doc: 'The job''s state.'}
      - {name: partition, type: u32, doc: 'The job''s partition, if it has an offset.'}
      - {name: offset, type: i64, doc: 'The job''s offset, or -1 if the job is scheduled or unknown.'}
      - {name: attempts, type: u32, doc: 'Number of deliveries so far. 0 for a job that is done or deleted, because the broker does not keep its count.'}
      - {name: member_id, type: string, doc: 'The member that has the lease, or empty if none does.'}
      - {name: until_ms, type: i64, doc: 'When the job is due or its lease ends, in Unix milliseconds, or -1 if neither applies.'}
      - {name: reason, type: string, doc: 'The last error. May be empty.'}
      - {name: stack, type: string, doc: 'The stack trace of the last error. May be empty.'}
      - {name: dead_letter_topic, type: string, doc: 'The topic that has the job''s dead-lettered message, or empty if there is no such message.'}
      - {name: dead_letter_partition, type: u32, doc: 'The partition of the dead-lettered message.'}
      - {name: dead_letter_offset, type: i64, doc: 'The offset of the dead-lettered message.'}
enums:
  - name: job_state
    type: u8
    doc: What has happened to a job.
    values:
      - {name: unknown, value: 0, doc: 'There is no message at the offset, or the broker does not know the ID.'}
      - {name: scheduled, value: 1, doc: 'The job is not due yet.'}
      - {name: ready, value: 2, doc: 'The job is waiting for a worker.'}
      - {name: in_flight, value: 3, doc: 'The job is leased to a worker.'}
      - {name: retrying, value: 4, doc: 'The job is waiting for a retry delay or a snooze to end.'}
      - {name: done, value: 5, doc: 'The job was acknowledged, or has expired.'}
      - {name: dead, value: 6, doc: 'The job has failed permanently, and has not been replayed or discarded.'}
      - {name: deleted, value: 7, doc: 'Retention or a trim has deleted the job, and there is no dead-lettered message for it.'}
      - {name: replayed, value: 8, doc: 'The job was dead-lettered, and a replay has sent it again as a new job.'}
      - {name: discarded, value: 9, doc: 'The job was dead-lettered, and its dead letter was discarded.'}
      - {name: outcome_unknown, value: 10, doc: 'The job will not run again, but the broker cannot tell whether it succeeded.'}
