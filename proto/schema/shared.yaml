structs:
  - name: error
    doc: |-
      A failure. It is either the payload of an ERROR frame, or the result of one item in a response. The
      table of error codes lists the tagged fields that each code carries.
    fields:
      - {name: code, type: code, doc: 'The error code.'}
      - {name: text, type: string, doc: 'A human-readable description. Never branch on it.'}
    tagged:
      - {tag: 0, name: wait_ms, type: u32, doc: 'Milliseconds to wait before retrying.'}
      - {tag: 1, name: leader, type: leader_hint, doc: 'The partition''s current leader.'}
      - {tag: 2, name: truncation, type: truncation, doc: 'The point where the client''s view diverges from this broker''s log.'}
      - {tag: 3, name: offsets, type: offset_range, doc: 'The valid offset range.'}
      - {tag: 4, name: damage, type: damaged_range, doc: 'The unreadable offsets.'}
      - {tag: 5, name: limit, type: u64, doc: 'The limit that was exceeded, in the unit that the error''s description gives.'}
      - {tag: 6, name: versions, type: version_range, doc: 'The supported versions of the command.'}
      - {tag: 7, name: credentials_invalid, type: bool, doc: 'AUTH failed, and only other credentials can work.'}
      - {tag: 8, name: principal_disabled, type: bool, doc: 'AUTH failed although the credentials are valid, because their principal is disabled.'}
  - name: leader_hint
    doc: The leader of a partition.
    fields:
      - {name: node_id, type: u32, doc: 'The leader''s node ID, or 0 if there is no leader.'}
      - {name: leader_epoch, type: i32, doc: 'The leader epoch, or -1 if unknown.'}
      - {name: address, type: string, doc: 'The leader''s client address as host:port, with IPv6 hosts in brackets. Empty if unknown.'}
  - name: truncation
    doc: The point where two logs diverge.
    fields:
      - {name: epoch, type: i32, doc: 'The highest leader epoch in the log that is at or below the request''s last_epoch.'}
      - {name: end_offset, type: i64, doc: 'The offset after that epoch''s last record. Records that the client read from this offset on no longer exist.'}
  - name: offset_range
    doc: The range of offsets in a partition.
    fields:
      - {name: earliest, type: i64, doc: 'The log start offset.'}
      - {name: latest, type: i64, doc: 'The high watermark.'}
  - name: damaged_range
    doc: A range of offsets whose records are corrupt.
    fields:
      - {name: base_offset, type: i64, doc: 'First unreadable offset.'}
      - {name: next_offset, type: i64, doc: 'First readable offset after the range.'}
  - name: version_range
    doc: The range of supported versions of a command.
    fields:
      - {name: version_min, type: u8, doc: 'Lowest version.'}
      - {name: version_max, type: u8, doc: 'Highest version.'}
  - name: topic_config
    doc: One setting of a topic.
    fields:
      - {name: key, type: string, doc: 'The setting''s key.'}
      - {name: value, type: string, doc: 'The value as text. Sizes are bytes or have a unit, as in "1GB". Durations are milliseconds or have a unit, as in "5ms" or "7d".'}
  - name: topic_partition
    doc: Identifies a partition.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
      - {name: partition, type: u32, doc: 'The partition number.'}
  - name: coverage
    doc: The partitions that a response is complete for. Leaders can change while a client asks one broker after another, so the client must check that the responses cover every partition. If one is missing, it retries or reports that partition.
    fields:
      - {name: topics, type: '[]covered_topic', doc: 'The partitions by topic.'}
  - name: covered_topic
    doc: A topic with the partitions that a response is complete for.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
      - {name: partitions, type: '[]u32', doc: 'The partition numbers in ascending order.'}
  - name: partition_error
    doc: The error for one partition.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
      - {name: partition, type: u32, doc: 'The partition number.'}
      - {name: error, type: error, doc: 'The error and its details.'}
  - name: group_assignment
    doc: The partitions that a group member may read. The member must give up any others.
    fields:
      - {name: version, type: i64, doc: 'Identifies this assignment in HEARTBEAT. It increases with each change.'}
      - {name: settled, type: bool, doc: 'True if the assignment is complete, and false while other members still have to give up partitions.'}
      - {name: topics, type: '[]assigned_topic', doc: 'The partitions by topic.'}
  - name: assigned_topic
    doc: A topic with the partitions that a member may read.
    fields:
      - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
      - {name: name, type: string, doc: 'The topic name.'}
      - {name: partitions, type: '[]assigned_partition', doc: 'The partitions in ascending order.'}
  - name: assigned_partition
    doc: A partition that a member may read.
    fields:
      - {name: partition, type: u32, doc: 'The partition number.'}
      - {name: owner_epoch, type: i64, doc: 'The member''s owner epoch, for FETCH_OFFSETS and COMMIT_OFFSET. Each new owner gets a higher epoch.'}
  - name: partition_move
    doc: A change to a partition's replicas or leader.
    fields:
      - {name: topic, type: string, doc: 'The topic name.'}
      - {name: partition, type: u32, doc: 'The partition number.'}
      - {name: leader, type: u32, doc: 'The current leader.'}
      - {name: next_leader, type: u32, doc: 'The target leader, or 0 if replicas are moving.'}
      - {name: replicas, type: '[]u32', doc: 'The current replica nodes, in ascending order.'}
      - {name: next_replicas, type: '[]u32', doc: 'The target replica nodes, in ascending order.'}
  - name: blocked_move
    doc: A copy of a replica that cannot start.
    fields:
      - {name: topic, type: string, doc: 'The topic name.'}
      - {name: partition, type: u32, doc: 'The partition number.'}
      - {name: reason, type: string, doc: 'A description of the node and the resource that it lacks.'}
  - name: scheduled_header
    doc: A header of a scheduled message.
    fields:
      - {name: key, type: bytes, doc: 'The header name.'}
      - {name: value, type: bytes, doc: 'The header value.'}
  - name: scheduled_message
    doc: A message that is scheduled for later delivery.
    fields:
      - {name: due_ms, type: i64, doc: 'The delivery time in Unix milliseconds.'}
      - {name: partition, type: i32, doc: 'The target partition, or -1 to partition by key.'}
      - {name: key, type: bytes, doc: 'The message key. Empty means no key.'}
      - {name: value, type: bytes, doc: 'The message value.'}
      - {name: headers, type: '[]scheduled_header', doc: 'The headers in order, including mq-id and other attributes.'}
  - name: recurring_schedule
    doc: A schedule that delivers a message whenever a cron expression matches.
    fields:
      - {name: name, type: string, doc: 'A name that is unique within the topic: 1 to 128 characters from A-Z a-z 0-9 . _ -. Delivered messages carry it in the mq-schedule header.'}
      - {name: cron, type: string, doc: 'Five fields, or six with seconds first, or a descriptor such as `@daily`.'}
      - {name: time_zone, type: string, doc: 'An IANA time zone name. Empty means UTC.'}
      - {name: catch_up, type: catch_up, doc: 'The policy for missed runs: 0 latest, 1 all, 2 none.'}
      - {name: message, type: scheduled_message, doc: 'The message that the next run delivers. Headers that start with mq- are not allowed, except for mq-priority.'}
    tagged:
      - {tag: 0, name: creator, type: string, doc: 'Identifies the client that last set the schedule. Runs are skipped while an ACL denies that client writing. Set by the broker, and sent only in exports and imports.'}
  - name: scheduled_position
    doc: A scheduled message's place in delivery order. The zero value is before all messages.
    fields:
      - {name: due_ms, type: i64, doc: 'When the message is due, in Unix milliseconds.'}
      - {name: offset, type: i64, doc: 'The offset at which it was produced to the schedule topic.'}
  - name: scheduled_selection
    doc: The scheduled messages in a range of offsets that come after a position.
    fields:
      - {name: from_offset, type: i64, doc: 'The first offset.'}
      - {name: below_offset, type: i64, doc: 'The offset after the last one.'}
      - {name: after, type: scheduled_position, doc: 'The position.'}
  - name: scheduled_mark
    doc: The scheduled messages below an offset that come at or before a position.
    fields:
      - {name: below_offset, type: i64, doc: 'The offset.'}
      - {name: up_to, type: scheduled_position, doc: 'The position.'}
  - name: job_layout
    doc: Determines which of a partition's messages are jobs at each of a queue group's priority levels.
    fields:
      - {name: levels, type: '[]i64', doc: 'The offset at which each level was added. It is 0 for the lowest.'}
    tagged:
      - {tag: 0, name: filters, type: '[]job_filter', doc: 'The filters that the group has had, with the current one last.'}
  - name: job_filter
    doc: A queue group's filter, with the offsets to which it applies.
    fields:
      - {name: text, type: string, doc: 'The value of the setting.'}
      - {name: from_offset, type: i64, doc: 'The first offset that the group had not scanned when the filter was set.'}
      - {name: until_offset, type: i64, doc: 'The end of the log when the filter was replaced, or the highest i64.'}
  - name: job_range
    doc: Consecutive jobs that have the same state.
    fields:
      - {name: level, type: u8, doc: 'The priority level.'}
      - {name: base_offset, type: i64, doc: 'Offset of the first job.'}
      - {name: next_offset, type: i64, doc: 'The offset after the last job.'}
      - {name: state, type: job_range_state, doc: 'The state.'}
      - {name: attempts, type: u16, doc: 'Number of attempts that each job has used.'}
      - {name: until_ms, type: i64, doc: 'When the retry delay ends, in Unix milliseconds, or 0 if there is none.'}
      - {name: reason, type: u8, doc: 'For dead jobs, the broker''s code for the kind of failure.'}
      - {name: text, type: bytes, doc: 'The worker''s last error. May be empty.'}
  - name: transaction_ref
    doc: Identifies a transaction.
    fields:
      - {name: name, type: string, doc: 'The name from INIT_TRANSACTION.'}
      - {name: producer_id, type: i64, doc: 'The producer ID from INIT_TRANSACTION or the last END_TRANSACTION.'}
      - {name: producer_epoch, type: i16, doc: 'The epoch from the same response.'}
  - name: remote_topic
    doc: A topic with the partitions that this broker leads.
    fields:
      - {name: name, type: string, doc: 'The topic name.'}
      - {name: enabled, type: bool, doc: 'The value of remote.storage.enable. A schedule topic has the value of its target.'}
      - {name: partition_count, type: u32, doc: 'Number of partitions, including those that other brokers lead.'}
      - {name: partitions, type: '[]remote_partition', doc: 'The partitions that this broker leads, in ascending order.'}
  - name: remote_partition
    doc: A partition's tiered storage, as known to its leader.
    fields:
      - {name: partition, type: u32, doc: 'The partition number.'}
      - {name: error, type: error, doc: 'The error, or code NONE on success. On error, the fields below are zero.'}
      - {name: leader_epoch, type: i32, doc: 'The leader epoch.'}
      - {name: mode, type: string, doc: 'The cluster''s use of the bucket: unused, active or fenced.'}
      - {name: bucket_usable, type: bool, doc: 'True if the mode is active and the leader can see the bucket.'}
      - {name: uploading, type: bool, doc: 'True if the partition is to be uploaded.'}
      - {name: log_start_offset, type: i64, doc: 'Offset of the oldest retained record.'}
      - {name: local_start_offset, type: i64, doc: 'Offset of the oldest record on the leader''s disk.'}
      - {name: remote_end_offset, type: i64, doc: 'The offset after the last record in the uploaded objects, or -1 if nothing was uploaded. The restore point may hold later records.'}
      - {name: log_end_offset, type: i64, doc: 'The offset that the next appended record will get.'}
      - {name: local_bytes, type: u64, doc: 'The size on the leader''s disk.'}
      - {name: remote_bytes, type: u64, doc: 'The size of the objects in the bucket.'}
      - {name: total_bytes, type: u64, doc: 'The size that retention.bytes applies to. Records that are in both places count once.'}
      - {name: index, type: u64, doc: 'The position in the log that a restore point must reach to cover all changes so far.'}
      - {name: restore_point_index, type: u64, doc: 'The position that this leader''s newest restore point has reached, or 0 if it has uploaded none.'}
      - {name: restore_point_ms, type: i64, doc: 'The time of that restore point in Unix milliseconds, or -1.'}
      - {name: restore_point_interval_ms, type: i64, doc: 'The value of remote.restore.point.ms.'}
      - {name: unprotected_ms, type: i64, doc: 'Age of the oldest change that no restore point covers, or 0 if there is none.'}
      - {name: blocking_transaction, type: string, doc: 'The transactional ID whose open transaction delays the next restore point. Empty if there is none, or if the caller may not `see` it.'}
      - {name: fenced_by, type: string, doc: 'The key of the foreign restore point that has fenced the partition, or empty.'}
      - {name: verifying, type: bool, doc: 'True while a requested verification is pending or running.'}
      - {name: verified_ms, type: i64, doc: 'When this leader last compared all objects with the bucket, in Unix milliseconds, or -1.'}
      - {name: verify_error, type: string, doc: 'Why the last verification could not finish, or empty.'}
      - {name: missing_objects, type: u32, doc: 'Number of objects that the last verification did not find.'}
      - {name: missing_key, type: string, doc: 'The key of the first missing object, or empty.'}
      - {name: last_error, type: string, doc: 'The error of the partition''s last request to the bucket, or empty if that request succeeded.'}
      - {name: inherited, type: '[]string', doc: 'Key prefixes of other clusters that the partition still reads from after a restore.'}
