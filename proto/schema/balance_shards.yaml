command: BALANCE_SHARDS
number: 73
version: 1
answered: true
errors: [INVALID_REQUEST, OVERLOADED]
doc: |-
  Controls how this broker balances partitions between its shards. After a restart, `broker.balance-shards` applies again.
  A reset runs in the background, and a later request replaces it.
enums:
  - name: balancing_action
    type: u8
    doc: The change that BALANCE_SHARDS makes.
    values:
      - {name: disable, value: 0, doc: 'Turn balancing off, and leave the partitions where they are.'}
      - {name: enable, value: 1, doc: 'Turn balancing on.'}
      - {name: reset, value: 2, doc: 'Turn balancing off, and return the partitions to their default placement.'}
request:
  doc: Describes the change.
  fields:
    - {name: action, type: balancing_action, doc: 'The change.'}
    - {name: validate_only, type: bool, doc: 'Report the current state without changing anything.'}
response:
  doc: Reports the broker's state.
  fields:
    - {name: enabled, type: bool, doc: 'Whether balancing is on.'}
    - {name: configured, type: bool, doc: 'The value of broker.balance-shards.'}
    - {name: displaced, type: u32, doc: 'The number of partitions that are not in their default placement.'}
