command: CLOSE_CONNECTION
number: 71
version: 1
answered: true
errors: [INVALID_REQUEST, OVERLOADED]
doc: |-
  Closes a client's connection to the answering broker. Nothing keeps that client from connecting again.
request:
  doc: Names the connection.
  fields:
    - {name: connection, type: string, doc: 'Its id in the report connections of DESCRIBE_BROKER.'}
response:
  doc: Says whether it was there.
  fields:
    - {name: closed, type: bool, doc: 'False when there is no such connection any more.'}
