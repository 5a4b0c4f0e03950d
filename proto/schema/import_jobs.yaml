command: IMPORT_JOBS
number: 85
version: 1
answered: true
errors: [INVALID_NAME, UNKNOWN_TOPIC, INVALID_PARTITION, INVALID_REQUEST, UNKNOWN_GROUP, GROUP_KIND_MISMATCH, GROUP_NOT_EMPTY, GROUP_FULL, STALE_EPOCH, OFFSET_OUT_OF_RANGE, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Gives a queue group's jobs the states that they have in another cluster. The topic must have the setting mirror=true, and
  the group must have started in the partition and have no workers. A finished job stays finished, so a request can be
  repeated.
request:
  doc: Lists the changes.
  fields:
    - {name: group, type: string, doc: 'The group name.'}
    - {name: topic_id, type: topic_id, doc: 'The topic ID.'}
    - {name: partition, type: u32, doc: 'The partition number.'}
    - {name: owner_epoch, type: i64, doc: 'The epoch that EXPORT_JOBS returns in this cluster.'}
    - {name: layout, type: job_layout, doc: 'The layout in the other cluster. Its levels must begin with those that the group has here.'}
    - {name: ranges, type: '[]job_range', doc: 'Ranges that end at or before the high watermark. Within a level, they must be in order and not overlap. A range of waiting or dead jobs has at most 1,024.'}
  tagged:
    - {tag: 0, name: archived, type: archived_batch, doc: 'Adds dead jobs to the archive. The layout is then only checked, and the ranges are ignored.'}
response:
  doc: Confirms that some of the changes are durable.
  fields:
    - {name: imported, type: u32, doc: 'Number of ranges that were stored, counted from the first. Send the others again.'}
structs:
  - name: archived_batch
    doc: An uncompressed record batch with one archived job, or up to 256 KiB of them. A large one is sent in pieces.
    fields:
      - {name: jobs_before, type: i64, doc: 'The request fails with STALE_EPOCH unless the group has this many archived jobs.'}
      - {name: batch_bytes, type: u32, doc: 'The size of the whole batch.'}
      - {name: batch_checksum, type: u32, doc: 'The CRC-32C of the whole batch.'}
      - {name: piece_start, type: u32, doc: 'Where the piece begins in the batch.'}
      - {name: piece, type: bytes, doc: 'The batch, or a part of it.'}
