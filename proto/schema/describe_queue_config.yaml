command: DESCRIBE_QUEUE_CONFIG
number: 89
version: 1
answered: true
errors: [INVALID_NAME]
doc: |-
  Tells the settings of a queue group, or which groups have any. A name without settings has the defaults.
request:
  doc: Names the group.
  fields:
    - {name: group, type: string, doc: 'The group''s name; empty asks for the defaults and the names of the groups that differ from them.'}
response:
  doc: Lists the settings.
  fields:
    - {name: configs, type: '[]queue_config_entry', doc: 'Every setting.'}
    - {name: groups, type: '[]string', doc: 'When no group was named: those with settings, ascending.'}
structs:
  - name: queue_config_entry
    doc: One setting of a queue group.
    fields:
      - {name: key, type: string, doc: 'The setting''s key.'}
      - {name: value, type: string, doc: 'Its value in the written form that ALTER_QUEUE takes.'}
      - {name: changed, type: bool, doc: 'Whether it differs from the default.'}
      - {name: doc, type: string, doc: 'What the setting does.'}
