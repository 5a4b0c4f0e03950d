command: DESCRIBE_CLUSTER
number: 40
version: 1
answered: true
errors: [OVERLOADED]
doc: |-
  Describes the nodes, the feature level and the replicas that move, as the answering broker knows them. It is answered
  without a majority too. The controller's answer is the newest. A broker that is alone is the only node and its own
  controller.
enums:
  - name: node_state
    type: u8
    doc: What a node is meant to do.
    values:
      - {name: active, value: 0, doc: 'It keeps and leads partitions.'}
      - {name: draining, value: 1, doc: 'It gets nothing new, and gives up what other nodes can take.'}
      - {name: decommissioning, value: 2, doc: 'It is drained, and removed when it has nothing left.'}
      - {name: replacing, value: 3, doc: 'Its data folder is lost, and partitions still count on it.'}
      - {name: vacant, value: 4, doc: 'The next empty data folder that starts under its id takes its place.'}
request:
  doc: Says how much to tell.
  fields:
    - {name: moves, type: bool, doc: 'Whether to list the moves.'}
response:
  doc: Describes the cluster.
  fields:
    - {name: metadata_epoch, type: u64, doc: 'Version of the metadata, as in METADATA.'}
    - {name: controller, type: u32, doc: 'The node that leads the metadata; 0 when the broker knows of none, and nothing can be changed.'}
    - {name: level, type: u16, doc: 'The finalized feature level.'}
    - {name: balancing, type: bool, doc: 'Whether replicas and leaders are being spread evenly.'}
    - {name: nodes, type: '[]cluster_node', doc: 'The nodes in the order of their ids.'}
    - {name: moves, type: '[]partition_move', doc: 'The first 10,000 moves that run or wait for their turn.'}
structs:
  - name: cluster_node
    doc: A node of the cluster. METADATA has its address and rack.
    fields:
      - {name: node_id, type: u32, doc: 'Its id.'}
      - {name: state, type: node_state, doc: 'What it is meant to do.'}
      - {name: heard, type: bool, doc: 'Whether the answering broker hears it.'}
      - {name: voter, type: bool, doc: 'Whether it is one of those of whom a majority decides about the metadata.'}
      - {name: level_max, type: u16, doc: 'The newest feature level that it read at its last start.'}
      - {name: leaders, type: u32, doc: 'How many partitions it leads, those of the broker''s own topics included.'}
      - {name: replicas, type: u32, doc: 'How many partitions have a replica there, or are being copied there.'}
