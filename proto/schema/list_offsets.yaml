command: LIST_OFFSETS
number: 14
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_PARTITION, INVALID_REQUEST, NOT_LEADER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, PARTITION_UNAVAILABLE, CORRUPT_RECORD, STORAGE_ERROR]
doc: |-
  Looks up offsets in one or more partitions: the earliest offset, the latest offset, or an offset by timestamp. If this
  broker does not lead a partition, that partition's item has the error NOT_LEADER.
enums:
  - name: offset_kind
    type: u8
    doc: The kind of offset to look up.
    values:
      - {name: earliest, value: 0, doc: 'The oldest retained record.'}
      - {name: latest, value: 1, doc: 'The high watermark, which is the offset of the next visible record. It stays at the first record of the oldest open transaction.'}
      - {name: timestamp, value: 2, doc: 'The first record at or after the given timestamp, even in the middle of a batch.'}
      - {name: max_timestamp, value: 3, doc: 'The first record with the highest timestamp.'}
      - {name: append_time, value: 4, doc: 'An offset below which the broker stored every record before the given time, whatever the records'' timestamps are. Older brokers return INVALID_REQUEST.'}
request:
  doc: Lists the lookups.
  fields:
    - {name: items, type: '[]list_offsets_item', doc: 'One item per lookup. A partition may appear more than once.'}
response:
  doc: Carries the offsets.
  fields:
    - {name: items, type: '[]list_offsets_result', doc: 'One result per request item, in the same order.'}
structs:
  - name: list_offsets_item
    doc: One offset lookup.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic ID from METADATA.'}
      - {name: partition, type: u32, doc: 'The partition number.'}
      - {name: leader_epoch, type: i32, doc: 'The leader epoch that the client knows, or -1 if unknown.'}
      - {name: kind, type: offset_kind, doc: '0 earliest, 1 latest, 2 timestamp, 3 max timestamp, 4 append time.'}
      - {name: timestamp_ms, type: i64, doc: 'Unix milliseconds. Used only if kind is 2 or 4.'}
  - name: list_offsets_result
    doc: The result of one lookup.
    fields:
      - {name: error, type: error, doc: 'The error, or code NONE on success.'}
      - {name: offset, type: i64, doc: 'The offset, or -1 if no record matches.'}
      - {name: timestamp_ms, type: i64, doc: 'The record''s timestamp in Unix milliseconds for kinds 2 and 3. Otherwise -1.'}
      - {name: leader_epoch, type: i32, doc: 'Leader epoch of the record at the offset, or the current epoch if there is no record there yet. -1 if no record matches.'}
    tagged:
      - {tag: 0, name: actual_high_watermark, type: i64, doc: 'Only for kind 1. The high watermark including the records that wait for an open transaction. Absent if there are none.'}
