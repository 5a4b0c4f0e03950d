command: METADATA
number: 4
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST]
examples: The name zażółć shows how text beyond ASCII is written. CREATE_TOPIC refuses such a name.
doc: |-
  Says which topics exist, which broker leads each partition, and where the brokers listen. The addresses are those of
  the listener that the question came in on. Large answers come in pages: repeat the request with the cursor of the
  last answer until the cursor is empty. A page never splits a topic. Topics are ordered by name in pages of all
  topics, else as asked. Topics of the broker's own, such as __groups, are shown only when they are asked for by name.
enums:
  - name: topic_selection
    type: u8
    doc: Which topics a METADATA request is about.
    values:
      - {name: all, value: 0, doc: 'Every topic.'}
      - {name: names, value: 1, doc: 'The topics in names.'}
      - {name: ids, value: 2, doc: 'The topics in ids.'}
request:
  doc: Asks about topics and brokers.
  fields:
    - {name: selection, type: topic_selection, doc: 'Which topics: 0 all, 1 names, 2 ids. 1 with no names asks for the brokers alone.'}
    - {name: names, type: '[]string', doc: 'Topic names; empty unless selection is 1.'}
    - {name: ids, type: '[]topic_id', doc: 'Topic ids; empty unless selection is 2.'}
    - {name: cursor, type: bytes, doc: 'Where to go on: the cursor of the previous answer, empty for the first page. Opaque to clients.'}
    - {name: page_topics_max, type: u32, doc: 'Most topics in the answer; 0 leaves it to the broker.'}
response:
  doc: One page of the answer.
  fields:
    - {name: metadata_epoch, type: u64, doc: 'Version of the metadata; it never falls. An answer with a lower one is older and is dropped. When it changes between pages, start again for a consistent picture.'}
    - {name: cluster_id, type: string, doc: 'The cluster.'}
    - {name: brokers, type: '[]metadata_broker', doc: 'Every broker of the cluster; on each page.'}
    - {name: topics, type: '[]metadata_topic', doc: 'The topics of this page. A topic that was asked for and cannot be shown has its error set and no partitions.'}
    - {name: cursor, type: bytes, doc: 'Names the next page; empty on the last one.'}
structs:
  - name: metadata_broker
    doc: A broker with the address where clients reach it.
    fields:
      - {name: node_id, type: u32, doc: 'The broker''s node id.'}
      - {name: host, type: string, doc: 'Host name or IP address without brackets.'}
      - {name: port, type: u16, doc: 'TCP port.'}
    tagged:
      - {tag: 0, name: rack, type: string, doc: 'Its broker.rack; absent when it has none.'}
  - name: metadata_topic
    doc: A topic with its partitions.
    fields:
      - {name: error, type: error, doc: 'Why the topic cannot be shown; code NONE when it can.'}
      - {name: name, type: string, doc: 'The topic''s name; empty when it was asked for by an id that is unknown.'}
      - {name: topic_id, type: topic_id, doc: 'The topic''s id, which tells it from a deleted namesake; zeros when it was asked for by a name that is unknown.'}
      - {name: partitions, type: '[]metadata_partition', doc: 'The partitions 0 to count-1 in order.'}
  - name: metadata_partition
    doc: Says who leads a partition. Its number is its place in the list.
    fields:
      - {name: leader, type: u32, doc: 'Node id of the leader; 0 when there is none now.'}
      - {name: leader_epoch, type: i32, doc: 'Epoch of that leader; rises with each new leader. -1 when the broker does not say, as one that is alone: then send -1, or the epoch that an answer of the leader has named.'}
      - {name: replicas, type: '[]u32', doc: 'Node ids of the replicas, ascending.'}
