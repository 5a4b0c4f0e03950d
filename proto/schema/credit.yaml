command: CREDIT
number: 3
version: 1
answered: false
errors: [UNKNOWN_SUBSCRIPTION, INVALID_REQUEST]
doc: |-
  Provides flow control in both directions. A client sends CREDIT to let the broker push more record bytes to a
  subscription. The broker sends CREDIT to change the request window that HELLO granted. Neither frame gets a response.
  In the broker's frame, the top bit of the request ID is set and the response bit is clear.
request:
  doc: Adds credit to a subscription. Any request ID can be used. A failure returns an ERROR with that ID.
  fields:
    - {name: subscription, type: u64, doc: 'The request ID of the SUBSCRIBE that created the subscription.'}
    - {name: bytes, type: u64, doc: 'Record bytes to add to the credit, at least 1. The total saturates at 2^63-1.'}
push:
  doc: Replaces the connection's window. A smaller window applies only to new requests, not to those already in flight.
  fields:
    - {name: window_bytes, type: u64, doc: 'Maximum payload bytes of requests in flight.'}
    - {name: window_requests, type: u32, doc: 'Maximum number of requests in flight.'}
