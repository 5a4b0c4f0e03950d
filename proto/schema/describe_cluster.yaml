command: DESCRIBE_CLUSTER
number: 40
version: 1
answered: true
errors: [OVERLOADED]
doc: |-
  Describes the nodes, feature level and replica moves as this broker sees them. It works even without a quorum. The
  controller has the most recent view. A standalone broker reports itself as the only node and the controller.
enums:
  - name: node_state
    type: u8
    doc: The administrative state of a node.
    values:
      - {name: active, value: 0, doc: 'The node hosts and leads partitions.'}
      - {name: draining, value: 1, doc: 'The node gets no new replicas and moves its replicas to other nodes where possible.'}
      - {name: decommissioning, value: 2, doc: 'The node is draining and will be removed when it is empty.'}
      - {name: replacing, value: 3, doc: 'The node''s data directory is lost, but partitions still list the node as a replica.'}
      - {name: vacant, value: 4, doc: 'The node ID is free. The next node that starts with this ID and an empty data directory takes it over.'}
request:
  doc: Selects the level of detail.
  fields:
    - {name: moves, type: bool, doc: 'Whether to list the moves.'}
response:
  doc: Describes the cluster.
  fields:
    - {name: metadata_epoch, type: u64, doc: 'The metadata version, as in METADATA.'}
    - {name: controller, type: u32, doc: 'The controller''s node ID. 0 means that none is known, so metadata cannot be changed.'}
    - {name: level, type: u16, doc: 'The finalized feature level.'}
    - {name: balancing, type: bool, doc: 'True while replicas and leaders are being balanced.'}
    - {name: nodes, type: '[]cluster_node', doc: 'The nodes, sorted by ID.'}
    - {name: moves, type: '[]partition_move', doc: 'The first 10,000 running or queued moves.'}
  tagged:
    - {tag: 1, name: blocked, type: '[]blocked_move', doc: 'The first 100 copies that cannot start because they do not fit.'}
    - {tag: 2, name: leader_racks, type: string, doc: 'The default of the topic setting leader.racks.'}
structs:
  - name: cluster_node
    doc: A node of the cluster. METADATA has its address and rack.
    fields:
      - {name: node_id, type: u32, doc: 'The node ID.'}
      - {name: state, type: node_state, doc: 'Its administrative state.'}
      - {name: heard, type: bool, doc: 'True if this broker is currently in contact with the node.'}
      - {name: voter, type: bool, doc: 'True if the node votes in the metadata quorum.'}
      - {name: level_max, type: u16, doc: 'The highest feature level that the node supported when it last started.'}
      - {name: leaders, type: u32, doc: 'Number of partitions that it leads, including those of internal topics.'}
      - {name: replicas, type: u32, doc: 'Number of replicas that it hosts or is receiving.'}
    tagged:
      - {tag: 0, name: maintenance, type: bool, doc: 'True if the node is in maintenance mode.'}
      - {tag: 1, name: missing_listener, type: string, doc: 'A listener that the node lacks and at least half of the nodes have. The node leads only partitions that no other node can.'}
      - {tag: 2, name: slow, type: bool, doc: 'True while the node is much slower than the other nodes.'}
