command: ALTER_CLUSTER
number: 42
version: 1
answered: true
errors: [INVALID_REQUEST, UNKNOWN_TOPIC, INVALID_PARTITION, INVALID_REPLICATION_FACTOR, TIMED_OUT, STORAGE_FULL, STORAGE_ERROR]
doc: |-
  Changes a node, the replicas of a topic or partition, or the feature level. It is answered when the cluster has taken the
  order, which it then carries out by itself: DESCRIBE_CLUSTER and DESCRIBE_REPLICAS tell how far it is. Asking again
  while it is under way changes nothing. A transfer of a leader is tried once and not remembered.
enums:
  - name: cluster_action
    type: u8
    doc: What ALTER_CLUSTER does.
    values:
      - {name: balance, value: 0, doc: 'Spread replicas and leaders evenly.'}
      - {name: drain, value: 1, doc: 'Move the leaders and replicas of node_id to other nodes, as far as these can take them.'}
      - {name: undrain, value: 2, doc: 'End a drain or decommission of node_id, and balance.'}
      - {name: decommission, value: 3, doc: 'Drain node_id, and remove it for good.'}
      - {name: replace, value: 4, doc: 'Give up the data folder of node_id, so that an empty one can take its place.'}
      - {name: move_replicas, value: 5, doc: 'Move a partition of topic to the nodes in replicas.'}
      - {name: transfer_leader, value: 6, doc: 'Let node_id lead a partition of topic.'}
      - {name: set_factor, value: 7, doc: 'Give each partition of topic factor replicas.'}
      - {name: finalize_level, value: 8, doc: 'Finalize a feature level. Builds that do not read it cannot be started any more.'}
      - {name: abandon, value: 9, doc: 'Replace the nodes in replicas, also where they are a majority. The moves are the partitions that may lose records.'}
request:
  doc: Says what to do. Fields that the action does not name are zero or empty.
  fields:
    - {name: action, type: cluster_action, doc: 'What to do.'}
    - {name: node_id, type: u32, doc: 'A node.'}
    - {name: topic, type: string, doc: 'A topic''s name.'}
    - {name: partition, type: u32, doc: 'A partition''s number.'}
    - {name: replicas, type: '[]u32', doc: 'Node ids in any order; for a move, as many as the topic has replicas.'}
    - {name: factor, type: u16, doc: 'A number of replicas: 1 to 7, and at most that of the nodes.'}
    - {name: level, type: u16, doc: 'A feature level.'}
    - {name: validate_only, type: bool, doc: 'Check everything and list the moves, change nothing.'}
    - {name: timeout_ms, type: u32, doc: 'Milliseconds to wait for the change; 0 takes the broker''s default.'}
response:
  doc: Says what follows from it.
  fields:
    - {name: moves, type: '[]partition_move', doc: 'The first 10,000 moves that are to be expected, those of earlier orders included.'}
