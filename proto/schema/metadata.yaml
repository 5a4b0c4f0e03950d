command: METADATA
number: 4
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST]
examples: The name zażółć shows how non-ASCII text is encoded. CREATE_TOPIC would reject it.
doc: |-
  Returns topics, partition leaders and broker addresses. The addresses are those advertised for the listener that
  received the request. Large responses are paginated: repeat the request with the returned cursor until the cursor is
  empty. A page never splits a topic. Topics are returned in request order, or sorted by name if all were requested.
  Internal topics such as __groups appear only when requested by name.

  A node responds from its own copy of the metadata, so producers and consumers can start without a controller. An admin
  client sets `complete` when it lists all topics. The node then confirms with the controller that it has every earlier
  change of the cluster's metadata. If it can't, it returns SHUTTING_DOWN, and the client should ask another node.

  A request with `watch_epoch` is a *watch*, and must select no topics. The broker responds once a leader has changed
  after that epoch, or after one second. A node whose metadata may be outdated returns SHUTTING_DOWN instead. A connection has
  at most one watch, so a new one ends the wait of the previous one. A watch counts against the
  [window](flow-control.md) only until the client has written it. A 0.9 broker ignores the field, and responds immediately.
enums:
  - name: topic_selection
    type: u8
    doc: The way that a METADATA request selects topics.
    values:
      - {name: all, value: 0, doc: 'Every topic.'}
      - {name: names, value: 1, doc: 'The topics listed in `names`.'}
      - {name: ids, value: 2, doc: 'The topics listed in `ids`.'}
request:
  doc: Selects the topics.
  fields:
    - {name: selection, type: topic_selection, doc: '0 all, 1 names, 2 IDs. Use 1 with no names to get only the brokers.'}
    - {name: names, type: '[]string', doc: 'Topic names; empty unless selection is 1.'}
    - {name: ids, type: '[]topic_id', doc: 'Topic IDs; empty unless selection is 2.'}
    - {name: cursor, type: bytes, doc: 'The opaque cursor from the previous page, or empty for the first page.'}
    - {name: page_topics_max, type: u32, doc: 'Maximum topics per page. 0 uses the broker''s default.'}
  tagged:
    - {tag: 0, name: complete, type: bool, doc: 'True to fail instead of omitting a topic that the node has not heard of. It needs a controller, and is ignored unless selection is 0.'}
    - {tag: 1, name: watch_epoch, type: u64, doc: 'The `metadata_epoch` at which the client has read its topics. If it is not 0, the request waits for a later change of any leader.'}
response:
  doc: One page of the response.
  fields:
    - {name: metadata_epoch, type: u64, doc: 'The metadata version, which never decreases. Discard a response with a lower version than one already seen. If it changes between pages, start again from the first page to get a consistent view.'}
    - {name: cluster_id, type: string, doc: 'The cluster ID.'}
    - {name: brokers, type: '[]metadata_broker', doc: 'Every broker in the cluster, repeated on each page.'}
    - {name: topics, type: '[]metadata_topic', doc: 'The topics on this page. A requested topic that is unavailable has an error and no partitions.'}
    - {name: cursor, type: bytes, doc: 'The cursor for the next page, or empty on the last page.'}
  tagged:
    - {tag: 0, name: failure_timeout_ms, type: u32, doc: 'How long a broker may be silent before the cluster replaces it as a leader (cluster.failure-timeout). Only the SDKs of release 0.9 use it. Absent on a standalone broker.'}
    - {tag: 1, name: silent_nodes, type: '[]u32', doc: 'The nodes that have stopped responding to this node without closing their connections. It is present only in the response to a watch.'}
    - {tag: 2, name: same_leaders, type: bool, doc: 'True in the response to a watch if no leader has changed after `watch_epoch`, so the client need not read its topics again.'}
structs:
  - name: metadata_broker
    doc: A broker and its client address.
    fields:
      - {name: node_id, type: u32, doc: 'The broker''s node ID.'}
      - {name: host, type: string, doc: 'Host name or IP address without brackets.'}
      - {name: port, type: u16, doc: 'TCP port.'}
    tagged:
      - {tag: 0, name: rack, type: string, doc: 'The broker.rack setting. Absent if it is not set.'}
  - name: metadata_topic
    doc: A topic with its partitions.
    fields:
      - {name: error, type: error, doc: 'The error, or code NONE on success.'}
      - {name: name, type: string, doc: 'The topic name, or empty if an unknown ID was requested.'}
      - {name: topic_id, type: topic_id, doc: 'The topic ID, or zeros if an unknown name was requested. A recreated topic has a new ID.'}
      - {name: partitions, type: '[]metadata_partition', doc: 'The partitions, indexed by partition number.'}
  - name: metadata_partition
    doc: The leader and replicas of a partition.
    fields:
      - {name: leader, type: u32, doc: 'The leader''s node ID, or 0 if there is no leader.'}
      - {name: leader_epoch, type: i32, doc: 'The leader epoch, which increases with each new leader. A standalone broker reports -1. In requests to such a broker, send either -1 or a leader epoch that it returned in another response.'}
      - {name: replicas, type: '[]u32', doc: 'Node IDs of the replicas, in ascending order.'}
