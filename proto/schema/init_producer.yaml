command: INIT_PRODUCER
number: 9
version: 1
answered: true
errors: [STORAGE_FULL, STORAGE_ERROR]
doc: |-
  Allocates a producer ID for idempotent producing. The ID is unique for the lifetime of the cluster. The producer
  writes the ID, the epoch and a per-partition sequence into each batch, so that the broker can drop batches that it has
  already stored. Sequences start at 0, increase by 1 per record and wrap from 2^31-1 to 0.
request:
  doc: Requests a producer ID.
  fields: []
response:
  doc: Carries the producer ID.
  fields:
    - {name: producer_id, type: i64, doc: 'The new producer ID. Never negative.'}
    - {name: producer_epoch, type: i16, doc: 'The initial epoch. Only clients increase it. A new epoch restarts at sequence 0, and the broker then rejects batches with lower epochs.'}
