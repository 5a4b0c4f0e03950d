command: DESCRIBE_REPLICAS
number: 41
version: 1
answered: true
errors: [OVERLOADED]
doc: |-
  Lists the replicas of every partition, including those of internal topics. The broker reports follower lag for the
  partitions that it leads. For a complete view, ask every broker. For each partition, use the leader's entry, which is
  the one with `served` set. Pages contain whole topics, sorted by name.
request:
  doc: Selects a page.
  fields:
    - {name: after_topic, type: string, doc: 'The last topic on the previous page, or empty for the first page.'}
response:
  doc: One page of results.
  fields:
    - {name: topics, type: '[]topic_replicas', doc: 'The topics on this page.'}
    - {name: more, type: bool, doc: 'True if another page follows.'}
structs:
  - name: topic_replicas
    doc: A topic with the replicas of its partitions.
    fields:
      - {name: name, type: string, doc: 'The topic name.'}
      - {name: factor, type: u16, doc: 'The target number of replicas per partition, given the current nodes.'}
      - {name: partitions, type: '[]partition_replicas', doc: 'The partitions, indexed by partition number.'}
    tagged:
      - {tag: 0, name: leader_racks, type: string, doc: 'The effective value of the topic setting leader.racks.'}
  - name: partition_replicas
    doc: The replicas of a partition.
    fields:
      - {name: served, type: bool, doc: 'True if this broker leads and serves the partition. Otherwise, the size is 0 and there are no followers.'}
      - {name: leader_epoch, type: i32, doc: 'The leader epoch, or -1 if unknown.'}
      - {name: replicas, type: '[]u32', doc: 'Node IDs of the voting replicas, in ascending order.'}
      - {name: size_bytes, type: u64, doc: 'The partition''s size on the leader''s disk.'}
      - {name: followers, type: '[]follower_lag', doc: 'The other replicas, including those that are still being copied.'}
    tagged:
      - {tag: 0, name: pin, type: partition_pin, doc: 'Present if the partition is pinned.'}
  - name: partition_pin
    doc: The nodes that a client assigned to a partition.
    fields:
      - {name: nodes, type: '[]u32', doc: 'Node IDs, with the preferred leader first.'}
  - name: follower_lag
    doc: The lag of a follower behind its leader.
    fields:
      - {name: node_id, type: u32, doc: 'The follower''s node ID.'}
      - {name: voter, type: bool, doc: 'True if the follower counts toward the quorum. A new follower does not count until it has copied the log.'}
      - {name: in_sync, type: bool, doc: 'True if the follower receives new records as they arrive.'}
      - {name: lag_records, type: u64, doc: 'Lag in records.'}
      - {name: lag_bytes, type: u64, doc: 'Estimated lag in bytes.'}
      - {name: lag_ms, type: u64, doc: 'Milliseconds for which the follower has been behind.'}
