command: FETCH_OFFSETS
number: 24
version: 1
answered: true
errors: [INVALID_NAME, INVALID_REQUEST, UNKNOWN_TOPIC, INVALID_PARTITION, STALE_EPOCH, OFFSET_OUT_OF_RANGE, GROUP_FULL, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Returns a group's committed offsets. A member can also use this request to take ownership of a partition, by including
  the owner epoch that it was assigned. From then on, even after a restart, the broker rejects commits from previous
  owners, so they cannot overwrite the new owner's position. A broker reports only on partitions that it leads.
request:
  doc: Selects the group and partitions.
  fields:
    - {name: group, type: string, doc: 'The group name.'}
    - {name: all, type: bool, doc: 'Select every partition on this leader in which the group has committed an offset or taken ownership. Requires `items` to be empty.'}
    - {name: items, type: '[]fetch_offsets_item', doc: 'One item per partition.'}
response:
  doc: Reports the committed offsets.
  fields:
    - {name: items, type: '[]fetch_offsets_result', doc: 'One result per request item, in the same order. If `all` is set, results are sorted by topic ID and partition.'}
  tagged:
    - {tag: 0, name: coverage, type: coverage, doc: 'If `all` is set, the partitions that the broker searched. Absent if it would exceed 256 KiB. To be sure of a partition without it, name the partition in `items`.'}
structs:
  - name: fetch_offsets_item
    doc: One requested partition.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
      - {name: partition, type: u32, doc: 'The partition number.'}
      - {name: owner_epoch, type: i64, doc: 'The epoch for taking ownership, or -1 to only read the offset. Returns STALE_EPOCH if the partition already has a higher owner epoch for this group.'}
  - name: fetch_offsets_result
    doc: The committed offset of one partition.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
      - {name: partition, type: u32, doc: 'The partition number.'}
      - {name: error, type: error, doc: 'The error, or code NONE on success. OFFSET_OUT_OF_RANGE means that ownership was taken but the committed offset is no longer in the log. The offset is still returned.'}
      - {name: committed, type: i64, doc: 'The committed offset, or -1 if there is none.'}
      - {name: last_epoch, type: i32, doc: 'The committed last_epoch, or -1 if unknown.'}
      - {name: metadata, type: string, doc: 'The committed metadata.'}
      - {name: committed_ms, type: i64, doc: 'The commit time in Unix milliseconds, or -1 if there is no commit.'}
      - {name: owner_epoch, type: i64, doc: 'The highest owner epoch so far, or -1 if there is none.'}
      - {name: log_start_offset, type: i64, doc: 'Offset of the oldest retained record, or -1 on error.'}
      - {name: high_watermark, type: i64, doc: 'The offset after the last record that consumers can read, or -1 on error. If transactions have left an offset gap at the end of the partition, it excludes that gap, so a group that has read everything has no lag. If the committed offset is inside that gap or inside an open transaction, this field equals the committed offset. If the request does not take ownership, this field also counts the records that an open transaction blocks, so that they show as lag.'}
    tagged:
      - {tag: 0, name: gap_offsets, type: i64, doc: 'How many of the offsets between the committed offset and high_watermark are known to belong to aborted records or Kafka''s transaction markers. Subtract it from the lag. Absent if the request takes ownership.'}
      - {tag: 1, name: negative_commit, type: i64, doc: 'The negative offset that a Kafka client has committed, or 0. The committed field is then -1.'}
