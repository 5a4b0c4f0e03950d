command: MARK_DEAD_LETTERS
number: 51
version: 1
answered: true
errors: [UNKNOWN_TOPIC, INVALID_PARTITION, INVALID_REQUEST, OFFSET_OUT_OF_RANGE, GROUP_FULL, INVALID_PRODUCER_EPOCH, TRANSACTION_ABORTED, UNKNOWN_TRANSACTION, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Marks waiting messages in one partition of a dead-letter topic as replayed or discarded. The
  client sends it to the partition's leader, which stores the states in the partition's log until retention deletes the
  messages.

  To replay messages exactly once, mark them in a transaction, produce the ones that the response lists, and commit. Send
  only one such request in a transaction, apart from retries. If another transaction has marked one of the messages, the
  broker waits for it to end. After 2 seconds, it returns PARTITION_UNAVAILABLE, and the client retries.
request:
  doc: Lists the messages and their new states.
  fields:
    - {name: topic_id, type: topic_id, doc: 'The ID of the dead-letter topic.'}
    - {name: partition, type: u32, doc: 'The partition number.'}
    - {name: ranges, type: '[]dead_letter_range', doc: 'From 1 to 1,000 ranges in offset order that do not overlap and end at or before the high watermark. The state must be replayed or discarded.'}
    - {name: again, type: bool, doc: 'Also mark messages that are not waiting.'}
  tagged:
    - {tag: 0, name: transaction, type: transaction_ref, doc: 'The states change only if this transaction commits.'}
response:
  doc: Lists the messages that were marked.
  fields:
    - {name: marked, type: '[]dead_letter_range', doc: 'The requested messages that were waiting, or all of them with `again`, except those that retention has deleted. If that would be more than 1,000 ranges, the request fails.'}
