command: DESCRIBE_TOPIC
number: 8
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST, NOT_LEADER, PARTITION_UNAVAILABLE]
doc: |-
  Describes one topic: its partitions with their offsets and sizes, and every setting with where its value comes from.
  A partition that the answering broker does not lead has its error set to NOT_LEADER; ask its leader.
enums:
  - name: config_source
    type: u8
    doc: Where a setting's value comes from.
    values:
      - {name: default, value: 0, doc: 'The broker''s default.'}
      - {name: topic, value: 1, doc: 'Set on the topic.'}
request:
  doc: Names the topic.
  fields:
    - {name: name, type: string, doc: 'The topic''s name; empty when the id is given.'}
    - {name: topic_id, type: topic_id, doc: 'The topic''s id; zeros when the name is given. Exactly one of the two is given.'}
response:
  doc: Describes the topic.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The topic''s id.'}
    - {name: name, type: string, doc: 'The topic''s name.'}
    - {name: replicas, type: u16, doc: 'Replicas of each partition.'}
    - {name: partitions, type: '[]partition_description', doc: 'The partitions 0 to count-1 in order.'}
    - {name: configs, type: '[]topic_config_entry', doc: 'Every setting in the order of its key.'}
structs:
  - name: partition_description
    doc: A partition with its offsets. Its number is its place in the list.
    fields:
      - {name: error, type: error, doc: 'Why the offsets are not known here; code NONE when they are, else they are -1 and the size is 0.'}
      - {name: leader, type: u32, doc: 'Node id of the leader; 0 when there is none now.'}
      - {name: leader_epoch, type: i32, doc: 'Epoch of that leader; -1 when unknown.'}
      - {name: replicas, type: '[]u32', doc: 'Node ids of the replicas, ascending.'}
      - {name: log_start_offset, type: i64, doc: 'Offset of the first record still kept.'}
      - {name: high_watermark, type: i64, doc: 'One more than the last offset that consumers may see.'}
      - {name: log_end_offset, type: i64, doc: 'The next offset to be given out.'}
      - {name: size_bytes, type: u64, doc: 'Bytes the partition occupies on the leader''s disk.'}
    tagged:
      - {tag: 0, name: storage, type: partition_storage, doc: 'How whole its stored records are known to be.'}
  - name: partition_storage
    doc: Says what the leader knows of a partition's stored records.
    fields:
      - {name: verified_ms, type: i64, doc: 'All that was sealed then, in Unix milliseconds, has been read again and verified since; -1 when unknown.'}
      - {name: verifying, type: bool, doc: 'Whether a verification that VERIFY_TOPIC asked for has not ended yet.'}
      - {name: sealed_bytes, type: u64, doc: 'Bytes that a verification reads.'}
      - {name: damages_total, type: u32, doc: 'How many damaged ranges are known; more than are listed when there are very many.'}
      - {name: damages, type: '[]stored_damage', doc: 'The damaged ranges in ascending order.'}
  - name: stored_damage
    doc: A range of offsets whose records the disk lost. Reads of it answer CORRUPT_RECORD.
    fields:
      - {name: range, type: damaged_range, doc: 'The offsets.'}
      - {name: found_ms, type: i64, doc: 'When the broker met it since its last start, in Unix milliseconds.'}
      - {name: file, type: string, doc: 'The file that should hold them, in the data folder; empty when it is not known.'}
      - {name: text, type: string, doc: 'What is wrong; for people.'}
  - name: topic_config_entry
    doc: One setting of a topic as the broker sees it.
    fields:
      - {name: key, type: string, doc: 'The setting''s key.'}
      - {name: value, type: string, doc: 'Its value in the written form that CREATE_TOPIC takes.'}
      - {name: source, type: config_source, doc: '0 the broker''s default, 1 set on the topic.'}
      - {name: doc, type: string, doc: 'What the setting does.'}
