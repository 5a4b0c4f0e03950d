command: ACKNOWLEDGE_ALERT
number: 72
version: 1
answered: true
errors: [INVALID_REQUEST, STORAGE_ERROR, OVERLOADED]
doc: |-
  Clears an alert about lost data on this broker. Such an alert keeps firing until it is acknowledged, even after a
  restart. It fires again if more data is lost.
request:
  doc: Names the alert.
  fields:
    - {name: alert, type: string, doc: 'The name of the alert, such as JobsDeleted.'}
    - {name: subject, type: string, doc: 'The group or the node ID that the alert is about.'}
response:
  doc: Reports whether the alert was firing.
  fields:
    - {name: cleared, type: bool, doc: 'False if this broker had nothing to clear.'}
