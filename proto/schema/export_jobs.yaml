command: EXPORT_JOBS
number: 84
version: 1
answered: true
errors: [INVALID_NAME, UNKNOWN_TOPIC, INVALID_PARTITION, NOT_LEADER, PARTITION_UNAVAILABLE]
doc: |-
  Lists a queue group's unfinished jobs in one partition, for a backup or a mirror. Each priority level tracks all offsets,
  and counts the other levels' jobs as finished once it has passed them. Read the levels in ascending order, and start
  again if `identity` or `owner_epoch` changes.
request:
  doc: Selects a page.
  fields:
    - {name: group, type: string, doc: 'The group name.'}
    - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
    - {name: partition, type: u32, doc: 'The partition number.'}
    - {name: level, type: u8, doc: 'The priority level.'}
    - {name: from_offset, type: i64, doc: 'The previous page''s next_offset, or 0.'}
  tagged:
    - {tag: 0, name: archive, type: bool, doc: 'Return `archived` instead of `ranges`. from_offset and next_offset are then positions in the archive.'}
    - {tag: 1, name: view, type: archive_view, doc: 'What to return of the archive.'}
response:
  doc: One page of jobs.
  fields:
    - {name: identity, type: u64, doc: 'Changes when the group is recreated, or when the partition may have lost data.'}
    - {name: owner_epoch, type: i64, doc: 'Changes when the group''s offset is reset.'}
    - {name: layout, type: job_layout, doc: 'It has no levels if the group is not a queue group in this partition.'}
    - {name: ranges, type: '[]job_range', doc: 'The waiting and dead jobs from from_offset to next_offset, in order. The other offsets in between are finished. A job in flight is listed as waiting, without its current attempt. A job that is being dead-lettered is listed as dead.'}
    - {name: next_offset, type: i64, doc: 'The end of the page. On the last page, the first offset that the level has not reached.'}
    - {name: more, type: bool, doc: 'True if the level has another page.'}
  tagged:
    - {tag: 0, name: archived_jobs, type: i64, doc: 'Number of dead jobs that have moved to the archive. `ranges` omits them.'}
    - {tag: 1, name: archived, type: bytes, doc: 'A record batch of archived jobs, with the headers of dead letters. The last page has none.'}
    - {tag: 2, name: entries, type: '[]archive_entry', doc: 'The archived jobs without their messages, in the order of their positions. The last page has none.'}
    - {tag: 3, name: spans, type: '[]archive_range', doc: 'The parts of the archive that have the group''s jobs, in order. The last page has none.'}
structs:
  - name: archive_entry
    doc: An archived job.
    fields:
      - {name: position, type: i64, doc: 'Its position in the archive.'}
      - {name: offset, type: i64, doc: 'Its offset in the topic.'}
  - name: archive_range
    doc: A range of positions in the archive. A job that is outside all ranges has ended, or has moved to a higher position.
    fields:
      - {name: base_position, type: i64, doc: 'The first position.'}
      - {name: next_position, type: i64, doc: 'The position after the last.'}
enums:
  - name: archive_view
    type: u8
    doc: The level of detail for a page of the archive.
    values:
      - {name: messages, value: 0, doc: 'Return `archived`.'}
      - {name: entries, value: 1, doc: 'Return `entries`.'}
      - {name: spans, value: 2, doc: 'Return `spans`, for which the broker reads nothing from disk.'}
  - name: job_range_state
    type: u8
    doc: The state of a job that is copied to another cluster.
    values:
      - {name: waiting, value: 0, doc: 'It will run, now or after its retry delay.'}
      - {name: dead, value: 1, doc: 'It has failed permanently, and can be requeued.'}
      - {name: finished, value: 2, doc: 'It will not run again.'}
