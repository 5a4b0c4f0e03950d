command: DESCRIBE_TRANSACTIONS
number: 92
version: 1
answered: true
errors: [INVALID_NAME, INVALID_REQUEST, UNKNOWN_TRANSACTION, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT]
doc: |-
  Describes one transactional ID with its partitions, or lists the IDs of one partition of `__pulsemq.transactions` in
  order. The client sends it to that partition's leader. An ID belongs to the partition that it hashes to as a key. If
  the ID starts with `~`, only the text after its last slash is hashed.
enums:
  - name: transaction_state
    type: u8
    doc: The state of a transactional ID.
    values:
      - {name: empty, value: 0, doc: 'No transaction has ended or is open.'}
      - {name: open, value: 1, doc: 'A transaction is open.'}
      - {name: committing, value: 2, doc: 'The last transaction is committed, and some partitions have not yet been told.'}
      - {name: aborting, value: 3, doc: 'The last transaction is aborted, and some partitions have not yet been told.'}
      - {name: committed, value: 4, doc: 'The last transaction is committed.'}
      - {name: aborted, value: 5, doc: 'The last transaction is aborted.'}
request:
  doc: Selects an ID or a page.
  fields:
    - {name: transactional_id, type: string, doc: 'The ID to describe, or empty to list IDs.'}
    - {name: partition, type: u32, doc: 'For a list, the partition of `__pulsemq.transactions`.'}
    - {name: after, type: string, doc: 'For a list, the last ID of the previous page, or empty for the first page.'}
    - {name: open_only, type: bool, doc: 'For a list, include only IDs in the states open, committing and aborting.'}
    - {name: page_max, type: u32, doc: 'Maximum IDs per page. 0 uses the broker''s default.'}
  tagged:
    - {tag: 0, name: watch, type: producer_watch, doc: 'Starts or ends a watch instead of listing IDs.'}
response:
  doc: Carries the IDs.
  fields:
    - {name: transactions, type: '[]transaction_info', doc: 'The IDs.'}
    - {name: more, type: bool, doc: 'True if another page follows.'}
structs:
  - name: transaction_info
    doc: A transactional ID with its current or last transaction.
    fields:
      - {name: transactional_id, type: string, doc: 'The transactional ID.'}
      - {name: state, type: transaction_state, doc: '0 empty, 1 open, 2 committing, 3 aborting, 4 committed, 5 aborted.'}
      - {name: producer_id, type: i64, doc: 'The current producer ID.'}
      - {name: producer_epoch, type: i16, doc: 'The current epoch.'}
      - {name: client, type: string, doc: 'The name and address of the client that initialized the ID.'}
      - {name: timeout_ms, type: u32, doc: 'The transaction timeout in milliseconds.'}
      - {name: age_ms, type: i64, doc: 'Milliseconds since the oldest open or unfinished transaction started, or -1 if there is none.'}
      - {name: partition_count, type: u32, doc: 'Number of partitions in which a transaction is open or unfinished.'}
      - {name: partitions, type: '[]transaction_partition', doc: 'Those partitions. Empty in a list.'}
  - name: transaction_partition
    doc: A partition in which a transaction is open or unfinished.
    fields:
      - {name: topic, type: string, doc: 'The topic name.'}
      - {name: partition, type: u32, doc: 'The partition number.'}
      - {name: first_offset, type: i64, doc: 'Offset of the transaction''s first record, at which consumers wait, or -1 if it has no records here.'}
      - {name: offsets, type: bool, doc: 'True if the transaction commits a group''s offset here.'}
      - {name: jobs, type: bool, doc: 'True if the transaction acknowledges jobs here.'}
  - name: producer_watch
    doc: >-
      Lets a backup find a boundary between transactions that share an epoch. The coordinator notes where the epoch's open
      and later transactions begin in each partition. The response has one entry, with only those partitions and an empty ID.
      It has no entry if the epoch was over before the start, or if the coordinator has lost the watch. A watch needs the
      `consume` permission on any topic.
    fields:
      - {name: producer_id, type: i64, doc: 'The producer ID.'}
      - {name: producer_epoch, type: i16, doc: 'The epoch.'}
      - {name: token, type: i64, doc: 'A random number that identifies the watch.'}
      - {name: finish, type: bool, doc: 'False to start the watch, and true to end it.'}
