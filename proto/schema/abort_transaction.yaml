command: ABORT_TRANSACTION
number: 93
version: 1
answered: true
errors: [INVALID_NAME, INVALID_REQUEST, UNKNOWN_TRANSACTION, INVALID_TRANSACTION_STATE, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Aborts another client's open transaction, as a timeout would. The client sends it to the ID's coordinator (see
  DESCRIBE_TRANSACTIONS). If the given producer has no open transaction, the broker returns INVALID_TRANSACTION_STATE.
  A retry of a successful request succeeds, unless another transaction has ended since.
request:
  doc: Names the transaction.
  fields:
    - {name: transactional_id, type: string, doc: 'The transactional ID.'}
    - {name: producer_id, type: i64, doc: 'The producer ID from DESCRIBE_TRANSACTIONS.'}
    - {name: producer_epoch, type: i16, doc: 'The epoch from DESCRIBE_TRANSACTIONS.'}
response:
  doc: Confirms the abort.
  fields: []
