command: END_TRANSACTION
number: 91
version: 1
answered: true
errors: [INVALID_NAME, INVALID_REQUEST, TRANSACTION_ABORTED, UNKNOWN_TRANSACTION, INVALID_TRANSACTION_STATE, NOT_LEADER, PARTITION_UNAVAILABLE, TIMED_OUT, STORAGE_ERROR]
doc: |-
  Commits or aborts a transaction. The client sends it to the coordinator (see INIT_TRANSACTION), and commits only after
  all of the transaction's writes have succeeded. The broker responds once the outcome is fsynced. Consumers see the
  records shortly afterward, one partition at a time. A repeated request gets the same response, so the client retries
  until it knows the outcome.

  TRANSACTION_ABORTED means that nothing was committed. UNKNOWN_TRANSACTION means the same if it is the response to the
  first attempt. After a retry, it means that the outcome is no longer known.
request:
  doc: Names the transaction and its outcome.
  fields:
    - {name: transaction, type: transaction_ref, doc: 'The transaction.'}
    - {name: commit, type: bool, doc: 'True to commit, false to abort.'}
response:
  doc: Carries the producer for the next transaction.
  fields:
    - {name: producer_id, type: i64, doc: 'The producer ID. It changes when the epochs run out.'}
    - {name: producer_epoch, type: i16, doc: 'The new epoch.'}
