command: PING
number: 2
version: 1
answered: true
doc: |-
  Checks that the other side is alive. Either side can send it. A PING from the broker has the top bit of its request ID
  set, and the client responds with the same ID. PINGs do not count against the [request window](flow-control.md).
request:
  doc: Asks for a response.
  fields:
    - {name: opaque, type: u64, doc: 'Any number, such as a timestamp. The response echoes it.'}
response:
  doc: Echoes the number.
  fields:
    - {name: opaque, type: u64, doc: 'The number from the request.'}
