command: DESCRIBE_BROKER
number: 70
version: 1
answered: true
errors: [INVALID_REQUEST, OVERLOADED]
doc: |-
  Returns a report about this broker, for admin tools. Reports are JSON documents, and later releases never remove a
  field. The Go package admin/report defines the reports and their queries. Producers and consumers do not need this
  command.
request:
  doc: Names the report.
  fields:
    - {name: report, type: string, doc: 'One of status, history, connections, commands, events, settings and remote.'}
    - {name: query, type: bytes, doc: 'A JSON object that filters the history or connections report. Empty for other reports.'}
response:
  doc: Carries the report.
  fields:
    - {name: document, type: bytes, doc: 'The report as JSON.'}
