command: EXPORT_SCHEDULED
number: 86
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_REQUEST, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Reads the state of a [schedule topic](describe_scheduled.md) for a mirror. A message is identified by the offset at which
  it was produced to the schedule topic, so a mirror can ask for only the messages that are new.
request:
  doc: Asks for the summary, or for a page of pending messages.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The ID of the schedule topic.'}
    - {name: selection, type: scheduled_selection, doc: 'The messages to list. If its below_offset is 0, the response has the summary instead.'}
    - {name: positions_only, type: bool, doc: 'Return `positions` instead of `block`.'}
response:
  doc: The first four fields are a page, and the others are the summary.
  fields:
    - {name: block, type: bytes, doc: 'The messages, encoded for IMPORT_SCHEDULED.'}
    - {name: positions, type: '[]scheduled_position', doc: 'The messages'' positions, in delivery order.'}
    - {name: more, type: bool, doc: 'True if there is another page.'}
    - {name: last, type: scheduled_position, doc: 'If `more` is set, the position after which the next page begins.'}
    - {name: end_offset, type: i64, doc: 'The offset below which no message will be added.'}
    - {name: cancel_version, type: i64, doc: 'Changes with every cancellation, and when the leader changes.'}
    - {name: released, type: '[]scheduled_mark', doc: 'The messages that have come due and are no longer pending.'}
    - {name: schedules, type: '[]recurring_schedule', doc: 'All recurring schedules, sorted by name.'}
    - {name: transit_from, type: i64, doc: 'Rises as due messages reach their topic.'}
    - {name: transit_end, type: i64, doc: 'The messages that have come due so far are all in their topic once transit_from has reached this value.'}
    - {name: copy, type: scheduled_selection, doc: 'On a mirror, the messages to import next. If its two offsets are equal, the client chooses a new below_offset.'}
