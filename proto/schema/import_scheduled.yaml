command: IMPORT_SCHEDULED
number: 87
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST, STALE_EPOCH, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_FULL, STORAGE_ERROR]
doc: |-
  Stores the results of another cluster's [EXPORT_SCHEDULED](export_scheduled.md). The topic must have the setting
  mirror=true, and must never have had scheduled messages of its own. Nothing is delivered until that setting is removed.
request:
  doc: Carries either a page of messages, or the other changes.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The ID of the schedule topic. If it is zero, the broker does nothing.'}
    - {name: source_id, type: topic_id, doc: 'The ID of the other cluster''s schedule topic. It must be the same in all requests. The topic''s `mirror.source.id` can take its place until that cluster has a schedule topic.'}
    - {name: released, type: '[]scheduled_mark', doc: 'Removes the messages that the other cluster has delivered.'}
    - {name: canceled, type: '[]scheduled_position', doc: 'Removes up to 1,000 other messages.'}
    - {name: schedules, type: '[]recurring_schedule', doc: 'Replaces all recurring schedules, and keeps their next run times. They must be sorted by name.'}
  tagged:
    - {tag: 0, name: page, type: scheduled_page, doc: 'Adds messages. The three lists are then ignored.'}
response:
  doc: Confirms that the change is durable. The pieces of a block become durable with the last one.
  fields: []
structs:
  - name: scheduled_page
    doc: A page from EXPORT_SCHEDULED. A block that is too large for one request is sent in pieces.
    fields:
      - {name: selection, type: scheduled_selection, doc: 'The selection that returned the page. Unless it continues this cluster''s `copy`, the request fails with STALE_EPOCH.'}
      - {name: more, type: bool, doc: 'The page''s `more`.'}
      - {name: last, type: scheduled_position, doc: 'The page''s `last`.'}
      - {name: block_bytes, type: u32, doc: 'The size of the whole block.'}
      - {name: block_checksum, type: u32, doc: 'The CRC-32C of the whole block.'}
      - {name: piece_start, type: u32, doc: 'Where the piece begins in the block. If the broker lacks the earlier pieces, the request fails with STALE_EPOCH.'}
      - {name: piece, type: bytes, doc: 'The block, or a part of it.'}
