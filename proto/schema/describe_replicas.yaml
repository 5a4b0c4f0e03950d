command: DESCRIBE_REPLICAS
number: 41
version: 1
answered: true
errors: [OVERLOADED]
doc: |-
  Lists the partitions of all topics, the broker's own included, with their replicas. Of those that the answering broker
  leads it says how far each follower is behind. Ask every broker and take each partition from the one that serves it.
  Answers come in pages of whole topics, in the order of their names.
request:
  doc: Names a page.
  fields:
    - {name: after_topic, type: string, doc: 'The last topic of the previous page; empty for the first page.'}
response:
  doc: One page.
  fields:
    - {name: topics, type: '[]topic_replicas', doc: 'The topics of this page.'}
    - {name: more, type: bool, doc: 'Whether another page follows.'}
structs:
  - name: topic_replicas
    doc: A topic with the replicas of its partitions.
    fields:
      - {name: name, type: string, doc: 'The topic''s name.'}
      - {name: factor, type: u16, doc: 'How many replicas each partition is to have with the nodes that there are.'}
      - {name: partitions, type: '[]partition_replicas', doc: 'The partitions 0 to count-1 in order.'}
  - name: partition_replicas
    doc: The replicas of a partition. Its number is its place in the list.
    fields:
      - {name: served, type: bool, doc: 'Whether the answering broker leads and serves it. If not, the size is 0 and there are no followers.'}
      - {name: leader_epoch, type: i32, doc: 'Epoch of its leader; -1 when unknown.'}
      - {name: replicas, type: '[]u32', doc: 'Node ids of the replicas that count, ascending.'}
      - {name: size_bytes, type: u64, doc: 'Bytes the partition occupies on the leader''s disk.'}
      - {name: followers, type: '[]follower_lag', doc: 'The other replicas, and those that are being filled.'}
  - name: follower_lag
    doc: Says how far a replica is behind its leader.
    fields:
      - {name: node_id, type: u32, doc: 'The node that has it.'}
      - {name: voter, type: bool, doc: 'Whether it counts for the majority; one that is being filled does not.'}
      - {name: in_sync, type: bool, doc: 'Whether it gets new records as they come.'}
      - {name: lag_records, type: u64, doc: 'Records that it lacks.'}
      - {name: lag_bytes, type: u64, doc: 'Bytes that it lacks; an estimate.'}
      - {name: lag_ms, type: u64, doc: 'For how many milliseconds it has lacked some.'}
