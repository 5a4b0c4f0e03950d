command: DESCRIBE_TOPIC
number: 8
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST, NOT_LEADER, PARTITION_UNAVAILABLE]
doc: |-
  Describes a topic's partitions, offsets, sizes and settings. If this broker does not lead a partition, that
  partition's entry has the error NOT_LEADER, and the client must ask the leader instead.
enums:
  - name: config_source
    type: u8
    doc: The source of a setting's value.
    values:
      - {name: default, value: 0, doc: 'The broker''s default.'}
      - {name: topic, value: 1, doc: 'Set on the topic.'}
request:
  doc: Names the topic.
  fields:
    - {name: name, type: string, doc: 'The topic name, or empty if the ID is given.'}
    - {name: topic_id, type: topic_id, doc: 'The topic ID, or zeros if the name is given. Give exactly one of the two.'}
response:
  doc: Describes the topic.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
    - {name: name, type: string, doc: 'The topic name.'}
    - {name: replicas, type: u16, doc: 'The replication factor.'}
    - {name: partitions, type: '[]partition_description', doc: 'The partitions, indexed by partition number.'}
    - {name: configs, type: '[]topic_config_entry', doc: 'Every setting, sorted by key.'}
  tagged:
    - {tag: 0, name: receives_dead_letters, type: bool, doc: 'True if this is the dead-letter topic of a topic or a queue group, so it can''t be deleted. Absent from brokers before release 0.10.'}
structs:
  - name: partition_description
    doc: A partition with its offsets.
    fields:
      - {name: error, type: error, doc: 'The error, or code NONE on success. On error, the offsets are -1 and the size is 0.'}
      - {name: leader, type: u32, doc: 'The leader''s node ID, or 0 if there is no leader.'}
      - {name: leader_epoch, type: i32, doc: 'The leader epoch, or -1 if unknown.'}
      - {name: replicas, type: '[]u32', doc: 'Node IDs of the replicas, in ascending order.'}
      - {name: log_start_offset, type: i64, doc: 'Offset of the oldest retained record.'}
      - {name: high_watermark, type: i64, doc: 'The offset after the last record that consumers can read. It stays at the first record of the oldest open transaction.'}
      - {name: log_end_offset, type: i64, doc: 'The offset that the next appended record will get.'}
      - {name: size_bytes, type: u64, doc: 'The partition''s size on the leader''s disk.'}
    tagged:
      - {tag: 0, name: storage, type: partition_storage, doc: 'The integrity of the stored records.'}
      - {tag: 1, name: actual_high_watermark, type: i64, doc: 'The high watermark including the records that wait for an open transaction. Absent if there are none.'}
      - {tag: 2, name: shard, type: partition_shard, doc: 'The shard of the leader that has the partition. Absent on error.'}
  - name: partition_shard
    doc: The broker thread that serves a partition. It can change at any time, and clients don't need it to route requests.
    fields:
      - {name: number, type: u16, doc: 'The shard''s number on the leader, starting at 0.'}
      - {name: partition_load_permille, type: u16, doc: 'The share of the shard''s time that this partition has recently used, from 0 to 1,000.'}
  - name: partition_storage
    doc: The integrity of a partition's stored records, as known to its leader.
    fields:
      - {name: verified_ms, type: i64, doc: 'All segments that were sealed (closed for writing) at this time have since been verified. In Unix milliseconds, or -1 if unknown.'}
      - {name: verifying, type: bool, doc: 'True while a verification requested by VERIFY_TOPIC is pending or running.'}
      - {name: sealed_bytes, type: u64, doc: 'Bytes that a verification reads.'}
      - {name: damages_total, type: u32, doc: 'Number of known corrupt ranges. It can exceed the number listed.'}
      - {name: damages, type: '[]stored_damage', doc: 'The corrupt ranges, in ascending order.'}
    tagged:
      - {tag: 0, name: followers, type: '[]follower_scrub', doc: 'The followers that finished the latest verification requested from this leader.'}
  - name: follower_scrub
    doc: The result of verifying a follower's replica.
    fields:
      - {name: node_id, type: u32, doc: 'The follower''s node ID.'}
      - {name: damages, type: '[]damaged_range', doc: 'The first 100 corrupt ranges that it found. The follower repairs them by copying the leader''s log.'}
  - name: stored_damage
    doc: A range of offsets whose records are corrupt or missing on disk. Reading it returns CORRUPT_RECORD.
    fields:
      - {name: range, type: damaged_range, doc: 'The offsets.'}
      - {name: found_ms, type: i64, doc: 'When the broker detected the corruption, in Unix milliseconds. The time is not kept across restarts.'}
      - {name: file, type: string, doc: 'The affected file in the data directory, or empty if unknown.'}
      - {name: text, type: string, doc: 'A human-readable description of the problem.'}
  - name: topic_config_entry
    doc: One topic setting with its effective value.
    fields:
      - {name: key, type: string, doc: 'The setting''s key.'}
      - {name: value, type: string, doc: 'The value, in the format that CREATE_TOPIC accepts.'}
      - {name: source, type: config_source, doc: '0 the broker''s default, 1 set on the topic.'}
      - {name: doc, type: string, doc: 'A description of the setting.'}
