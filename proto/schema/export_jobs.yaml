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
enums:
  - name: job_range_state
    type: u8
    doc: The state of a job that is copied to another cluster.
    values:
      - {name: waiting, value: 0, doc: 'It will run, now or after its retry delay.'}
      - {name: dead, value: 1, doc: 'It has failed permanently, and can be requeued.'}
      - {name: finished, value: 2, doc: 'It will not run again.'}
