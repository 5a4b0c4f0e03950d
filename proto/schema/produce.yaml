command: PRODUCE
number: 10
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_PARTITION, INVALID_REQUEST, NOT_LEADER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, PARTITION_UNAVAILABLE, CORRUPT_BATCH, BATCH_TOO_LARGE, INVALID_TIMESTAMP, UNSUPPORTED_COMPRESSION, INVALID_PRODUCER_EPOCH, OUT_OF_ORDER_SEQUENCE, UNKNOWN_PRODUCER, DUPLICATE_SEQUENCE, TIMED_OUT, STORAGE_FULL, STORAGE_ERROR]
doc: |-
  Appends one record batch to one partition. Fixed fields come first so that a broker can route the request before the
  batch has arrived. With acks 0 a success has no answer; a refusal still comes as ERROR. Requests of one connection for
  one partition take effect in the order they were sent. One that is refused takes no effect: of an idempotent producer
  those behind it are refused too (OUT_OF_ORDER_SEQUENCE), of others they are stored, so that a retry comes after them.
  Who needs order without a producer id has one request per partition unanswered.
enums:
  - name: acks
    type: u8
    doc: When a PRODUCE is answered.
    values:
      - {name: none, value: 0, doc: 'Success is not answered.'}
      - {name: durable, value: 1, doc: 'Answered once the topic''s durability is reached.'}
  - name: durability
    type: u8
    doc: How safe an acknowledged record is.
    values:
      - {name: none, value: 0, doc: 'Accepted in memory.'}
      - {name: batch, value: 1, doc: 'Written, on a majority when replicated; synced to disk within flush.ms or flush.bytes.'}
      - {name: sync, value: 2, doc: 'Synced to disk, on a majority when replicated.'}
request:
  doc: Carries a batch and says where it goes.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic''s id from METADATA.'}
    - {name: partition, type: u32, doc: 'The partition''s number.'}
    - {name: leader_epoch, type: i32, doc: 'The epoch the client believes the leader to have; -1 when it does not know. A lower one than the broker''s is FENCED_LEADER_EPOCH, a higher one UNKNOWN_LEADER_EPOCH.'}
    - {name: acks, type: acks, doc: '0 none, 1 durable. Other values are INVALID_REQUEST.'}
    - {name: timeout_ms, type: u32, doc: 'Milliseconds the broker may take to reach the durability; then it answers TIMED_OUT although the batch may still be stored. 0 is 30 seconds.'}
  bulk: {name: batch, doc: 'Exactly one record batch, to the end of the frame.'}
response:
  doc: Says where the batch went.
  fields:
    - {name: base_offset, type: i64, doc: 'Offset of the batch''s first record. For a duplicate it is where the first copy lies.'}
    - {name: append_time_ms, type: i64, doc: 'Unix milliseconds that the broker gave to all records when the topic has message.timestamp.type=append; else -1 and the records keep their own times.'}
    - {name: log_start_offset, type: i64, doc: 'Offset of the first record that the partition still keeps.'}
    - {name: durability, type: durability, doc: 'The level the batch has reached: 0 none, 1 batch, 2 sync.'}
    - {name: duplicate, type: bool, doc: 'True when the batch had been stored before and was not stored again.'}
  tagged:
    - {tag: 0, name: dropped, type: dropped_records, doc: 'The records that were not stored because their ids are known. They keep their offsets, as gaps. Absent when there are none.'}
structs:
  - name: dropped_records
    doc: Lists the duplicates of a batch.
    fields:
      - {name: duplicates, type: '[]duplicate_record', doc: 'In the order of the batch.'}
  - name: duplicate_record
    doc: Names a record whose id the partition had stored before.
    fields:
      - {name: position, type: u32, doc: 'Its place in the batch, from 0.'}
      - {name: offset, type: i64, doc: 'Where the first record with that id lies.'}
