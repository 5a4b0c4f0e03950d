command: SUBSCRIBE
number: 12
version: 1
answered: true
errors: [UNKNOWN_SUBSCRIPTION, TOO_MANY_SUBSCRIPTIONS, INVALID_REQUEST, UNKNOWN_TOPIC, INVALID_PARTITION, NOT_LEADER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, LOG_TRUNCATED, OFFSET_OUT_OF_RANGE, PARTITION_UNAVAILABLE]
doc: |-
  Lets the broker push records of many partitions as DELIVER frames. The request id of the SUBSCRIBE that makes a
  subscription names it from then on: DELIVER frames carry it and CREDIT and later SUBSCRIBE requests refer to it. The
  broker sends as long as the subscription has credit; each DELIVER costs its record bytes, and the last one may
  overdraw the credit by one batch. Answers may overtake pushes that were already queued: the cookie of a partition
  tells pushes before a seek from those after it. To seek, remove and add the partition in one request with another
  cookie; removals come before additions.
request:
  doc: Makes or changes a subscription.
  fields:
    - {name: subscription, type: u64, doc: '0 makes a new subscription; else the request id of the SUBSCRIBE that made the one to change.'}
    - {name: add, type: '[]subscribe_partition', doc: 'Partitions to push from now on. One that is subscribed already and not in remove is refused with INVALID_REQUEST.'}
    - {name: remove, type: '[]topic_partition', doc: 'Partitions to stop. One that is not subscribed is ignored.'}
    - {name: credit_bytes, type: u64, doc: 'Record bytes added to the subscription''s credit.'}
    - {name: close, type: bool, doc: 'Ends the subscription; add and remove must be empty.'}
response:
  doc: Says what could not be subscribed. Partitions without an entry are.
  fields:
    - {name: subscription, type: u64, doc: 'The subscription''s name.'}
    - {name: errors, type: '[]partition_error', doc: 'The partitions of add that were refused and why.'}
structs:
  - name: subscribe_partition
    doc: A partition to be pushed.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic''s id from METADATA.'}
      - {name: partition, type: u32, doc: 'The partition''s number.'}
      - {name: leader_epoch, type: i32, doc: 'The epoch the client believes the leader to have; -1 when it does not know. -2 lets a follower that keeps up answer, with what it knows to be committed; after any refusal of a follower ask the leader.'}
      - {name: offset, type: i64, doc: 'Offset of the first record wanted, from the log start offset to the log end offset; from the high watermark on it waits. Others are OFFSET_OUT_OF_RANGE.'}
      - {name: last_epoch, type: i32, doc: 'Leader epoch of the last record read; -1 when none.'}
      - {name: cookie, type: u32, doc: 'Any number; each DELIVER of this partition repeats it.'}
