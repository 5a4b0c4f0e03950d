command: DESCRIBE_QUEUE_CONFIG
number: 89
version: 1
answered: true
errors: [INVALID_NAME]
doc: |-
  Returns a queue group's settings, or lists the groups that have custom settings. If the named group has no custom
  settings, the response contains the defaults. Before it lists the groups, the node confirms its metadata, as for
  `complete` in METADATA. A request for one group needs no controller.
request:
  doc: Names the group.
  fields:
    - {name: group, type: string, doc: 'The group name. If it is empty, the response contains the defaults and lists the groups with custom settings.'}
response:
  doc: Lists the settings.
  fields:
    - {name: configs, type: '[]queue_config_entry', doc: 'Every setting.'}
    - {name: groups, type: '[]string', doc: 'The groups with custom settings, sorted by name. Only set if no group was named.'}
structs:
  - name: queue_config_entry
    doc: One setting of a queue group.
    fields:
      - {name: key, type: string, doc: 'The setting''s key.'}
      - {name: value, type: string, doc: 'The value, in the format that ALTER_QUEUE accepts.'}
      - {name: changed, type: bool, doc: 'True if the value differs from the default.'}
      - {name: doc, type: string, doc: 'A description of the setting.'}
