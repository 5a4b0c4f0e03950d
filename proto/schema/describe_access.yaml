command: DESCRIBE_ACCESS
number: 61
version: 1
answered: true
errors: []
doc: |-
  Tells who the caller is, and lists principals with their grants, page by page in the order of their names. Without the
  right secure they are the caller, its groups and its roles.
request:
  doc: Says where to go on.
  fields:
    - {name: after, type: string, doc: 'The last name of the page before; empty for the first one.'}
response:
  doc: Carries a page of principals.
  fields:
    - {name: caller, type: string, doc: 'The principal of this connection; anonymous where no login is required.'}
    - {name: caller_groups, type: '[]string', doc: 'The groups of its token, as group:NAME.'}
    - {name: complete, type: bool, doc: 'The caller has the right secure, so the pages hold every principal.'}
    - {name: principals, type: '[]access_principal', doc: 'The page.'}
    - {name: more, type: bool, doc: 'Another page follows.'}
structs:
  - name: access_principal
    doc: A principal with all that is said of it.
    fields:
      - {name: name, type: string, doc: 'With its kind.'}
      - {name: disabled, type: bool, doc: 'It cannot log in.'}
      - {name: secrets, type: '[]access_secret', doc: 'Of a user: at most two, the newer one first.'}
      - {name: roles, type: '[]string', doc: 'As role:NAME.'}
      - {name: grants, type: '[]access_grant', doc: 'Its own, without those of its roles.'}
      - {name: quota, type: access_quota, doc: 'Its bounds.'}
