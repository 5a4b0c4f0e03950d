command: SETTLE
number: 32
version: 1
answered: true
errors: [INVALID_NAME, INVALID_REQUEST, INVALID_TIMEOUT, UNKNOWN_GROUP, UNKNOWN_TOPIC, INVALID_PARTITION, STALE_EPOCH, GROUP_KIND_MISMATCH, LEASE_LOST, INVALID_PRODUCER_EPOCH, TRANSACTION_ABORTED, UNKNOWN_TRANSACTION, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Applies an outcome (ack, nack, reject, extend or release) to ranges of leased records. The broker responds after the
  outcome is fsynced, regardless of the topic's durability. If a record is no longer leased to the member under the
  given attempt number, the broker skips the record and reports LEASE_LOST. Records can be settled on a different
  connection from the one that leased them.

  A lease can be lost through a disconnect, a timeout or a broker restart. The member can still settle the record until
  the broker leases it again. Until then, `extend` also restores the lease if the member has a LEASE subscription to the
  partition. Without a subscription, it keeps other workers from leasing the record for the requested duration. It returns
  LEASE_LOST instead if it has a fencing token.
  To keep the records that it is processing after a reconnect, a member subscribes with a
  credit of 0, extends their leases, and only then grants credit.

  In a transaction, the request holds all of its records or none. If any lease is lost, the whole request fails with
  LEASE_LOST. An abort ends the leases as a timeout would, so the member can still settle the records until they are
  leased again.

  An operator can also send `reject` with an empty member ID and attempt 0. This dead-letters the records in the range
  that are waiting for a snooze or retry delay to end. The broker silently skips the other records.
enums:
  - name: settlement
    type: u8
    doc: The outcome of a leased record.
    values:
      - {name: ack, value: 0, doc: 'The record was processed.'}
      - {name: nack, value: 1, doc: 'Retry the record after a delay, or dead-letter it if it has no attempts left.'}
      - {name: reject, value: 2, doc: 'Dead-letter the record, even if it has attempts left.'}
      - {name: extend, value: 3, doc: 'Renew the lease, restarting its timeout.'}
      - {name: release, value: 4, doc: 'Return an unprocessed record. The attempt does not count. The record is available immediately, or is snoozed for delay_ms.'}
      - {name: discard, value: 5, doc: 'Remove a dead record, which is one that failed permanently in a topic without a dead-letter topic. No lease is needed. Records that are not dead are silently skipped.'}
      - {name: retry, value: 6, doc: 'End a record''s retry delay or snooze now. No lease is needed. Records that are not waiting are silently skipped.'}
      - {name: requeue, value: 7, doc: 'Run a dead record again, with all of its attempts. No lease is needed. Records that are not dead, or that failed below feature level 9, are silently skipped.'}
      - {name: decline, value: 8, doc: 'Like a release without a delay, for a record that the application never saw. The delivery does not count against rate limits either. Requires the feature "decline" in HELLO.'}
request:
  doc: Carries the outcomes for one partition.
  fields:
    - {name: group, type: string, doc: 'The group name.'}
    - {name: member_id, type: string, doc: 'As in JOIN_GROUP. Empty if every outcome is `discard`, `retry` or `requeue`.'}
    - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
    - {name: partition, type: u32, doc: 'The partition number.'}
    - {name: ranges, type: '[]settled_range', doc: '1 to 1024 outcomes in offset order. Ranges must not overlap.'}
  tagged:
    - {tag: 0, name: transaction, type: transaction_ref, doc: 'The records are held, and are acknowledged only if this transaction commits. If it aborts, they are retried. Every outcome must be `ack`.'}
    - {tag: 1, name: deferrable, type: bool, doc: 'Nobody is waiting for the response, so the broker may hold acks for up to 5 ms to share the next write''s fsync. It still responds only when they are durable. Ignored in a transaction and for other outcomes.'}
response:
  doc: Reports which outcomes took effect.
  fields:
    - {name: ranges, type: '[]settled_result', doc: 'One result per requested range, in the same order.'}
structs:
  - name: settled_range
    doc: A range of records with the same outcome.
    fields:
      - {name: base_offset, type: i64, doc: 'Offset of the first record.'}
      - {name: next_offset, type: i64, doc: 'The offset after the last record.'}
      - {name: attempt, type: u32, doc: 'The attempt number from LEASED, or 0 for discard, retry and requeue.'}
      - {name: outcome, type: settlement, doc: 'The outcome.'}
      - {name: delay_ms, type: u32, doc: 'For nack, the retry delay in milliseconds, up to 604800000 (7 days), or 0 for the queue''s backoff. For release, how long to snooze the record, with the same limit. For extend, the new lease duration, from 100 to 86400000 (1 day), or 0 to keep the previous duration. Other values return INVALID_TIMEOUT.'}
      - {name: reason, type: string, doc: 'For nack and reject, the reason to store with the dead-lettered record. At most 1024 bytes. To attach a stack trace, append a newline, `Stack trace:`, another newline and the trace.'}
    tagged:
      - {tag: 0, name: fencing_token, type: u64, doc: 'For a member that passes jobs on to others. A released job can return to the same member with the same attempt, so the member numbers its deliveries in ascending order. An extend stores the token with the lease of the record at base_offset. An outcome with a lower token then gets LEASE_LOST. Such a lease is also written to disk, and lasts until its deadline even if the member disconnects or the leader changes.'}
  - name: settled_result
    doc: The result for one range.
    fields:
      - {name: error, type: error, doc: 'LEASE_LOST if any record in the range was not leased under the given attempt number. Otherwise code NONE.'}
      - {name: settled, type: u32, doc: 'Number of records for which the outcome took effect.'}
    tagged:
      - {tag: 0, name: dead, type: u32, doc: 'How many of the settled records failed permanently in a topic without a dead-letter topic. They stay in the log, and are delivered again only after a `requeue`.'}
