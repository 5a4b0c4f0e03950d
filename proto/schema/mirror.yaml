command: MIRROR
number: 19
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_PARTITION, INVALID_REQUEST, NOT_LEADER, PARTITION_UNAVAILABLE, CORRUPT_BATCH, BATCH_TOO_LARGE, INVALID_TIMESTAMP, UNSUPPORTED_COMPRESSION, OUT_OF_ORDER_SEQUENCE, TIMED_OUT, STORAGE_FULL, STORAGE_ERROR]
doc: |-
  Appends a batch that was copied from another cluster, and preserves its offsets and timestamps. The topic must have
  the setting mirror=true. Such a topic rejects all other writes.

  The batch is stored only if its base offset is the partition's log end offset. A batch that ends at or before the log
  end offset is a duplicate, and is acknowledged without being stored. Any other batch returns OUT_OF_ORDER_SEQUENCE.
  Requests can therefore be pipelined and repeated safely. To skip offsets, send an empty batch that covers them.

  The batch has the form in which a broker stores it. It may have fewer records than offsets and may use append
  timestamps. It must have no producer ID, and must not be a transactional or control batch.
request:
  doc: Carries a batch and its destination.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic ID from METADATA.'}
    - {name: partition, type: u32, doc: 'The partition number.'}
    - {name: timeout_ms, type: u32, doc: 'Milliseconds to wait for durability. 0 means 30 seconds. The batch may still be stored after TIMED_OUT.'}
  bulk: {name: batch, doc: 'Exactly one record batch.'}
response:
  doc: Confirms that the batch's offsets have reached the topic's durability level.
  fields:
    - {name: duplicate, type: bool, doc: 'True if the log already had these offsets, so the batch was not stored.'}
