command: DESCRIBE_BROKER
number: 70
version: 1
answered: true
errors: [INVALID_REQUEST, OVERLOADED]
doc: |-
  Asks the answering broker for a report about itself, for operators' tools. Reports are JSON documents that only gain
  members; the Go package admin/report declares them and their queries. Producers and consumers do not need this command.
request:
  doc: Names the report.
  fields:
    - {name: report, type: string, doc: 'One of status, history, connections, commands, events and settings.'}
    - {name: query, type: bytes, doc: 'A JSON object that narrows history and connections; empty for the others.'}
response:
  doc: Carries the report.
  fields:
    - {name: document, type: bytes, doc: 'The report as JSON.'}
