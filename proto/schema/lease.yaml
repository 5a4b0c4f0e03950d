command: LEASE
number: 30
version: 1
answered: true
errors: [UNKNOWN_SUBSCRIPTION, TOO_MANY_SUBSCRIPTIONS, INVALID_NAME, INVALID_REQUEST, INVALID_TIMEOUT, UNKNOWN_TOPIC, INVALID_PARTITION, OFFSET_OUT_OF_RANGE, STALE_EPOCH, GROUP_KIND_MISMATCH, GROUP_FULL, NOT_LEADER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Subscribes a queue group member to records, which the broker pushes as LEASED frames. Each record is leased to the
  member until it is settled or the lease expires. The request ID of the first LEASE identifies the subscription in
  LEASED frames and later LEASE requests.

  The member grants credit, which is the number of records that the broker may push. All partitions of the subscription
  share the credit, and the broker never exceeds it. Credit is not restored when a record is settled or its lease is
  lost, so the member must grant more.

  A group's first LEASE for a partition sets the offset where the group starts. Start offsets in later requests are
  ignored.

  When you add a partition, its LEASED frames may arrive before the response. When you remove a partition, a few frames
  may still arrive after the response. When the connection closes, its leased records return to the queue, and each
  delivery counts as an attempt.
request:
  doc: Creates or changes a subscription.
  fields:
    - {name: subscription, type: u64, doc: '0 creates a subscription. Otherwise, the request ID of the LEASE that created the subscription.'}
    - {name: group, type: string, doc: 'The group name when creating a subscription. Otherwise empty.'}
    - {name: member_id, type: string, doc: 'The member ID from JOIN_GROUP when creating a subscription. Otherwise empty.'}
    - {name: add, type: '[]lease_partition', doc: 'Partitions to add. A partition that is already subscribed returns INVALID_REQUEST.'}
    - {name: remove, type: '[]topic_partition', doc: 'Partitions to remove. Their leases remain valid until they are settled or expire.'}
    - {name: credit_records, type: u32, doc: 'Records to add to the credit.'}
    - {name: ack_timeout_ms, type: u32, doc: 'Lease duration for the added partitions. 0 uses the topic''s setting. A value outside the broker''s range returns INVALID_TIMEOUT.'}
    - {name: close, type: bool, doc: 'Close the subscription. Its leased records return to the queue, and each delivery counts as an attempt unless `release` is set. Requires `add` and `remove` to be empty.'}
  tagged:
    - {tag: 0, name: workers, type: u32, doc: 'How many records the member can process at once, or 0 if unspecified. Applies to the added partitions. Regardless of credit, each partition leases the member at most this many records that are on their final attempt. Such records therefore never wait in a prefetch buffer, where a crash would dead-letter them unprocessed.'}
    - {tag: 1, name: release, type: bool, doc: 'With `close`, release the records that are still leased, including those in transit, so that their attempts do not count. Set it in a graceful shutdown, but only if every record that the application started is settled or still running.'}
response:
  doc: Lists the partitions that could not be added. All others were added.
  fields:
    - {name: subscription, type: u64, doc: 'The subscription ID.'}
    - {name: errors, type: '[]partition_error', doc: 'The rejected partitions with their errors.'}
structs:
  - name: lease_partition
    doc: A partition to lease from.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
      - {name: partition, type: u32, doc: 'The partition number.'}
      - {name: leader_epoch, type: i32, doc: 'The leader epoch that the client knows, or -1 if unknown.'}
      - {name: owner_epoch, type: i64, doc: 'From the member''s assignment. Returns STALE_EPOCH if the group''s offset has since been reset.'}
      - {name: start_offset, type: i64, doc: 'The start offset, used only if the group has no position in this partition yet. In that case, -1 or an offset that is not in the log returns OFFSET_OUT_OF_RANGE.'}
    tagged:
      - {tag: 0, name: received_end, type: i64, doc: 'One more than the highest offset that the worker has received from this partition under any member ID, and at least 1. 0 means unknown. After a restart or a leader change, the broker then doesn''t wait for jobs that reached no worker. The worker must not start a job that an earlier subscription delivers afterward.'}
