structs:
  - name: error
    doc: |-
      A failure: of a whole request as the payload of an ERROR frame, or of one item inside an answer. The details are
      set where the table of errors says so.
    fields:
      - {name: code, type: code, doc: 'The number of the error.'}
      - {name: text, type: string, doc: 'What was given, what is allowed, what to do; for people. Never branch on it.'}
    tagged:
      - {tag: 0, name: wait_ms, type: u32, doc: 'Milliseconds to wait before trying again.'}
      - {tag: 1, name: leader, type: leader_hint, doc: 'Who leads the partition now.'}
      - {tag: 2, name: truncation, type: truncation, doc: 'Where the log that the client has read ends in this broker''s log.'}
      - {tag: 3, name: offsets, type: offset_range, doc: 'The offsets that there are.'}
      - {tag: 4, name: damage, type: damaged_range, doc: 'The offsets that cannot be read.'}
      - {tag: 5, name: limit, type: u64, doc: 'The limit that was passed, in the unit the error''s description names.'}
      - {tag: 6, name: versions, type: version_range, doc: 'The versions of the command that are served.'}
  - name: leader_hint
    doc: The leader of a partition.
    fields:
      - {name: node_id, type: u32, doc: 'Node id of the leader; 0 when there is none now.'}
      - {name: leader_epoch, type: i32, doc: 'Its epoch; -1 when unknown.'}
      - {name: address, type: string, doc: 'host:port where clients reach it, IPv6 hosts in brackets; empty when unknown.'}
  - name: truncation
    doc: The point where two logs part.
    fields:
      - {name: epoch, type: i32, doc: 'The largest epoch in the log that is not above the one the client has read.'}
      - {name: end_offset, type: i64, doc: 'One more than the last offset of that epoch. Records the client has read from there on no longer exist.'}
  - name: offset_range
    doc: Names the offsets a partition holds.
    fields:
      - {name: earliest, type: i64, doc: 'The log start offset.'}
      - {name: latest, type: i64, doc: 'The high watermark.'}
  - name: damaged_range
    doc: 'A range of offsets whose records are damaged, base up to but not including next.'
    fields:
      - {name: base_offset, type: i64, doc: 'First offset that cannot be read.'}
      - {name: next_offset, type: i64, doc: 'First offset after it that can be read again.'}
  - name: version_range
    doc: Names the versions of a command that are served.
    fields:
      - {name: version_min, type: u8, doc: 'Lowest version.'}
      - {name: version_max, type: u8, doc: 'Highest version.'}
  - name: topic_config
    doc: One setting of a topic.
    fields:
      - {name: key, type: string, doc: 'The setting''s key.'}
      - {name: value, type: string, doc: 'Its value as text: sizes as "1GB" or a number of bytes, times in milliseconds or as "5ms" or "7d".'}
  - name: topic_partition
    doc: Names a partition.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic''s id.'}
      - {name: partition, type: u32, doc: 'The partition''s number.'}
  - name: partition_error
    doc: Says why one partition was refused.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic''s id.'}
      - {name: partition, type: u32, doc: 'The partition''s number.'}
      - {name: error, type: error, doc: 'What went wrong, with its details.'}
  - name: group_assignment
    doc: The partitions that a member of a group may read. Those that it has and that are not in here it gives up.
    fields:
      - {name: version, type: i64, doc: 'Names this assignment in HEARTBEAT. It rises with each change.'}
      - {name: settled, type: bool, doc: 'Whether these are all; false while others still have to give some up.'}
      - {name: topics, type: '[]assigned_topic', doc: 'The partitions by topic.'}
  - name: assigned_topic
    doc: A topic with the partitions that a member may read.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic''s id.'}
      - {name: name, type: string, doc: 'The topic''s name.'}
      - {name: partitions, type: '[]assigned_partition', doc: 'The partitions in the order of their numbers.'}
  - name: assigned_partition
    doc: A partition that a member may read.
    fields:
      - {name: partition, type: u32, doc: 'The partition''s number.'}
      - {name: owner_epoch, type: i64, doc: 'The epoch under which the member has it, for FETCH_OFFSETS and COMMIT_OFFSET. Whoever gets it later has a higher one.'}
  - name: partition_move
    doc: A partition that gets other replicas, or another leader.
    fields:
      - {name: topic, type: string, doc: 'The topic''s name.'}
      - {name: partition, type: u32, doc: 'The partition''s number.'}
      - {name: leader, type: u32, doc: 'The node that leads it now.'}
      - {name: next_leader, type: u32, doc: 'The node that is to lead it; 0 when replicas move.'}
      - {name: replicas, type: '[]u32', doc: 'The nodes that have it now, ascending.'}
      - {name: next_replicas, type: '[]u32', doc: 'The nodes that are to have it, ascending.'}
  - name: scheduled_header
    doc: A header of a message that waits.
    fields:
      - {name: key, type: bytes, doc: 'Its name.'}
      - {name: value, type: bytes, doc: 'Its value.'}
  - name: scheduled_message
    doc: A message that waits for its time.
    fields:
      - {name: due_ms, type: i64, doc: 'Unix milliseconds at which it is delivered.'}
      - {name: partition, type: i32, doc: 'The partition that it goes to; -1 leaves that to its key.'}
      - {name: key, type: bytes, doc: 'Its key; empty is none.'}
      - {name: value, type: bytes, doc: 'Its value.'}
      - {name: headers, type: '[]scheduled_header', doc: 'Its headers in order, mq-id and other attributes among them.'}
  - name: recurring_schedule
    doc: Delivers a message at each time of a cron expression.
    fields:
      - {name: name, type: string, doc: 'Unique in its topic; 1 to 128 characters of A-Z a-z 0-9 . _ -. Its messages have it in the header mq-schedule.'}
      - {name: cron, type: string, doc: 'Five fields, or six with seconds first, or a descriptor such as `@daily`.'}
      - {name: time_zone, type: string, doc: 'A name of the IANA database; empty is UTC.'}
      - {name: catch_up, type: catch_up, doc: 'What becomes of times that were missed: 0 latest, 1 all, 2 none.'}
      - {name: message, type: scheduled_message, doc: 'The next message. Of the reserved headers it may have mq-priority.'}
