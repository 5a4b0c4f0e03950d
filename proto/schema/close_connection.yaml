command: CLOSE_CONNECTION
number: 71
version: 1
answered: true
errors: [INVALID_REQUEST, OVERLOADED]
doc: |-
  Closes a client's connection to this broker. The client is free to reconnect.
request:
  doc: Names the connection.
  fields:
    - {name: connection, type: string, doc: 'The connection ID from the connections report of DESCRIBE_BROKER.'}
response:
  doc: Reports whether the connection existed.
  fields:
    - {name: closed, type: bool, doc: 'False if the connection was already gone.'}
