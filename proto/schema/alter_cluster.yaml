command: ALTER_CLUSTER
number: 42
version: 1
answered: true
errors: [INVALID_REQUEST, UNKNOWN_TOPIC, INVALID_PARTITION, INVALID_REPLICATION_FACTOR, STALE_EPOCH, TIMED_OUT, STORAGE_FULL, STORAGE_ERROR]
doc: |-
  Changes a node, the replicas of a topic or partition, or the feature level. The broker responds once the cluster has
  accepted the operation, which then runs in the background. DESCRIBE_CLUSTER and DESCRIBE_REPLICAS report its progress.
  Repeating a running operation has no effect. A leader transfer is attempted only once.
enums:
  - name: cluster_action
    type: u8
    doc: The operation that ALTER_CLUSTER starts.
    values:
      - {name: balance, value: 0, doc: 'Spread replicas and leaders evenly.'}
      - {name: drain, value: 1, doc: 'Move as many leaders and replicas as possible off node_id.'}
      - {name: undrain, value: 2, doc: 'Cancel a drain or decommission of node_id, then balance.'}
      - {name: decommission, value: 3, doc: 'Drain node_id and remove it permanently.'}
      - {name: replace, value: 4, doc: 'Declare the data directory of node_id lost, so that the node can restart with an empty directory.'}
      - {name: move_replicas, value: 5, doc: 'Move the given partition to the nodes listed in `replicas`.'}
      - {name: transfer_leader, value: 6, doc: 'Make node_id the leader of the given partition.'}
      - {name: set_factor, value: 7, doc: 'Set the replication factor of the given topic.'}
      - {name: finalize_level, value: 8, doc: 'Finalize a feature level. Releases that do not support that level can no longer start.'}
      - {name: abandon, value: 9, doc: 'Declare the nodes listed in `replicas` lost, as with replace, even if they hold a majority of a partition''s replicas. The response''s `moves` lists the partitions that may lose records.'}
      - {name: start_maintenance, value: 10, doc: 'Move the leaders off node_id, but no replicas.'}
      - {name: end_maintenance, value: 11, doc: 'Let node_id lead again.'}
      - {name: prefer_racks, value: 12, doc: 'Set the default of the topic setting leader.racks, then balance.'}
      - {name: unpin, value: 13, doc: 'Remove the pins of the given topic, then balance.'}
request:
  doc: Describes the operation. Fields that the action does not use are zero or empty.
  fields:
    - {name: action, type: cluster_action, doc: 'The operation.'}
    - {name: node_id, type: u32, doc: 'The node ID.'}
    - {name: topic, type: string, doc: 'The topic name.'}
    - {name: partition, type: u32, doc: 'The partition number.'}
    - {name: replicas, type: '[]u32', doc: 'Node IDs in any order. A move needs as many as the topic''s replication factor.'}
    - {name: factor, type: u16, doc: 'The replication factor: 1 to 7, and at most the number of nodes.'}
    - {name: level, type: u16, doc: 'The feature level.'}
    - {name: validate_only, type: bool, doc: 'Validate the request and list the moves without changing anything.'}
    - {name: timeout_ms, type: u32, doc: 'Timeout in milliseconds. 0 uses the broker''s default.'}
  tagged:
    - {tag: 7, name: metadata_epoch, type: u64, doc: 'The newest metadata epoch that the client has seen. If another request has changed the same node, topic or partition since then, the request fails with STALE_EPOCH. See "Delayed admin requests" in errors.md.'}
    - {tag: 8, name: leader_racks, type: string, doc: 'Comma-separated racks. Empty removes the preference.'}
response:
  doc: Lists the resulting moves.
  fields:
    - {name: moves, type: '[]partition_move', doc: 'The first 10,000 expected moves, including those of earlier operations.'}
  tagged:
    - {tag: 1, name: blocked, type: '[]blocked_move', doc: 'The first 100 copies that cannot start because they do not fit.'}
