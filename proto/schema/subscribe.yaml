command: SUBSCRIBE
number: 12
version: 1
answered: true
errors: [UNKNOWN_SUBSCRIPTION, TOO_MANY_SUBSCRIPTIONS, INVALID_REQUEST, UNKNOWN_TOPIC, INVALID_PARTITION, NOT_LEADER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, LOG_TRUNCATED, OFFSET_OUT_OF_RANGE, PARTITION_UNAVAILABLE]
doc: |-
  Subscribes to partitions. The broker pushes their records as DELIVER frames. The request ID of the first SUBSCRIBE
  identifies the subscription in DELIVER, CREDIT and later SUBSCRIBE requests. The broker sends while the subscription
  has credit. [Flow control](flow-control.md) explains how credit is counted.

  To seek, send one request that removes the partition and adds it again with a new `cookie`. Removals are applied
  before additions. DELIVER frames from before the seek may still arrive after the response. Every DELIVER echoes its
  partition's cookie, so discard the frames that have the old one.
request:
  doc: Creates or changes a subscription.
  fields:
    - {name: subscription, type: u64, doc: '0 creates a subscription. Otherwise, the request ID of the SUBSCRIBE that created the subscription.'}
    - {name: add, type: '[]subscribe_partition', doc: 'Partitions to add. A partition that is already subscribed returns INVALID_REQUEST, unless it is also in `remove`.'}
    - {name: remove, type: '[]topic_partition', doc: 'Partitions to remove. Partitions that are not subscribed are ignored.'}
    - {name: credit_bytes, type: u64, doc: 'Record bytes to add to the credit.'}
    - {name: close, type: bool, doc: 'Close the subscription. Requires `add` and `remove` to be empty.'}
response:
  doc: Lists the partitions that could not be added. All others were added.
  fields:
    - {name: subscription, type: u64, doc: 'The subscription ID.'}
    - {name: errors, type: '[]partition_error', doc: 'The rejected partitions with their errors.'}
structs:
  - name: subscribe_partition
    doc: A partition to subscribe to.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic ID from METADATA.'}
      - {name: partition, type: u32, doc: 'The partition number.'}
      - {name: leader_epoch, type: i32, doc: 'The leader epoch that the client knows, or -1 if unknown. Send -2 to read from an in-sync follower, which returns only records that it knows are committed. After any error from a follower, use the leader.'}
      - {name: offset, type: i64, doc: 'First offset to read. If it is at or above the high watermark, the broker waits for records. An offset below the log start offset or above the log end offset returns OFFSET_OUT_OF_RANGE.'}
      - {name: last_epoch, type: i32, doc: 'Leader epoch of the last record read, or -1 if none.'}
      - {name: cookie, type: u32, doc: 'Any number. Every DELIVER for this partition echoes it.'}
