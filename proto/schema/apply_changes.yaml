command: APPLY_CHANGES
number: 65
version: 1
answered: true
errors: [INVALID_REQUEST, INVALID_CONFIG, INVALID_PARTITION_COUNT, TOPIC_EXISTS, UNKNOWN_TOPIC, GROUP_FULL, STALE_EPOCH, TIMED_OUT, STORAGE_FULL, STORAGE_ERROR]
doc: |-
  Changes topics, queue groups and access in one atomic step. The broker judges each item like the single request that it
  stands for. It then makes all of the changes, or none and returns every problem. After TIMED_OUT or a lost connection,
  either all of the changes take effect or none do. Requires feature level 15, except with `validate_only`.

  Each item sees the effects of the earlier ones, so a dead-letter topic must be created before it is used. A request can
  create, alter or delete each topic once, and alter each group once. Permissions are checked against the policy before
  the request. An administrator must be able to sign in after the last access change.

  Send a request with `validate_only` and no items to get the metadata epoch. Then read the cluster's state, and send the
  changes with that epoch. After STALE_EPOCH, start over instead of resending them.

  The request and its stored form can each have 1 MiB. It can have 5,000 changes of topics and groups, and add 1,000 topics and
  10,000 partitions. A larger one returns INVALID_REQUEST with a limit.
enums:
  - name: change_op
    type: u8
    doc: The operation of an item.
    values:
      - {name: create_topic, value: 0, doc: 'Like CREATE_TOPIC. It uses name, set, partitions and replicas.'}
      - {name: alter_topic, value: 1, doc: 'Like ALTER_TOPIC. It uses name, set, unset, partitions and allow_data_loss.'}
      - {name: delete_topic, value: 2, doc: 'Like DELETE_TOPIC. It uses name.'}
      - {name: set_replicas, value: 3, doc: 'Like the set_factor action of ALTER_CLUSTER. It uses name and replicas.'}
      - {name: alter_queue, value: 4, doc: 'Like ALTER_QUEUE. It uses group, set, unset and allow_data_loss.'}
      - {name: alter_access, value: 5, doc: 'Like one change of ALTER_ACCESS. It uses access.'}
      - {name: check_start_group, value: 6, doc: 'Changes nothing. Checks that the caller may start the group on the named topic, both before and after the request.'}
      - {name: check_set_schedule, value: 7, doc: 'The same, for setting a cron schedule of the named topic.'}
      - {name: check_delete_schedule, value: 8, doc: 'The same, for deleting one.'}
request:
  doc: Lists the changes.
  fields:
    - {name: items, type: '[]change_item', doc: 'The changes, in order.'}
    - {name: metadata_epoch, type: u64, doc: 'The metadata epoch from before the client read the state. If another request has since changed one of the topics, groups or principals, or a role of those principals, the request fails with STALE_EPOCH. A change of only `mirror.*` settings counts only if the request changes one of those too. 0 uses the current epoch, or skips this check with `validate_only`.'}
    - {name: validate_only, type: bool, doc: 'Return the problems without changing anything.'}
    - {name: timeout_ms, type: u32, doc: 'Timeout in milliseconds. 0 uses the broker''s default.'}
response:
  doc: Reports whether the changes were made.
  fields:
    - {name: problems, type: '[]change_problem', doc: 'If there are any, nothing was changed. If an item is not allowed, and the caller may not see all topics and groups, their items are checked only for permissions and data loss.'}
    - {name: metadata_epoch, type: u64, doc: 'The broker''s metadata epoch after the request.'}
structs:
  - name: change_item
    doc: One change.
    fields:
      - {name: op, type: change_op, doc: 'The operation.'}
      - {name: name, type: string, doc: 'The topic name.'}
      - {name: group, type: string, doc: 'The queue group name.'}
      - {name: set, type: '[]topic_config', doc: 'Settings to change.'}
      - {name: unset, type: '[]string', doc: 'Keys to reset to their defaults.'}
      - {name: partitions, type: u32, doc: 'Number of partitions. 0 uses the default, or keeps the current count.'}
      - {name: replicas, type: u16, doc: 'Replication factor. For a new topic, 0 uses the default.'}
      - {name: allow_data_loss, type: bool, doc: 'Make the change even if it loses or reorders messages.'}
    tagged:
      - {tag: 0, name: access, type: access_change, doc: 'For alter_access.'}
  - name: change_problem
    doc: A reason why the changes can't be made.
    fields:
      - {name: item, type: i32, doc: 'The index of the item, or -1 if the problem concerns the result as a whole.'}
      - {name: error, type: error, doc: 'The error that the single request would return. After 1 MiB of texts, the text is empty.'}
