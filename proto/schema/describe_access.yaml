command: DESCRIBE_ACCESS
number: 61
version: 1
answered: true
errors: [INVALID_REQUEST]
doc: |-
  Identifies the caller and lists principals with their grants. Results are paginated and sorted by name. A caller
  without the `secure` permission sees only its own principal, groups and roles. The node first confirms
  its metadata, as for a list of all topics in METADATA.
request:
  doc: Selects a page.
  fields:
    - {name: after, type: string, doc: 'The last name on the previous page, or empty for the first page.'}
  tagged:
    - {tag: 0, name: with_verifiers, type: bool, doc: 'True to include the password verifiers, for a backup. This needs the `secure` permission and is audited. If there are deny ACLs, it also needs with_acls, so that a backup can''t omit them.'}
    - {tag: 1, name: with_acls, type: bool, doc: 'True to list the ACLs after the last principal.'}
    - {tag: 2, name: after_acl, type: access_acl, doc: 'The last ACL on the previous page, if it had any.'}
    - {tag: 3, name: for_review, type: bool, doc: 'With with_acls: true to get what a client needs to check changes in advance. See access_review.'}
    - {tag: 4, name: caller_only, type: bool, doc: 'True to identify the caller without listing anything. This needs no confirmation, so it works during an outage.'}
response:
  doc: Carries a page of principals.
  fields:
    - {name: caller, type: string, doc: 'The connection''s principal, or anonymous if authentication is off.'}
    - {name: caller_groups, type: '[]string', doc: 'The groups in the caller''s token, as group:NAME.'}
    - {name: complete, type: bool, doc: 'True if the caller has the `secure` permission, so that every principal is listed.'}
    - {name: principals, type: '[]access_principal', doc: 'The principals on this page.'}
    - {name: more, type: bool, doc: 'True if another page follows.'}
  tagged:
    - {tag: 0, name: acls, type: '[]access_acl', doc: 'The ACLs on this page.'}
    - {tag: 1, name: only_own_acls, type: bool, doc: 'True if the caller may not list all ACLs, and gets only those that apply to it.'}
    - {tag: 2, name: caller_subject, type: string, doc: 'With with_acls: the distinguished name in the caller''s certificate.'}
    - {tag: 3, name: review, type: access_review, doc: 'Present with for_review.'}
structs:
  - name: access_review
    doc: What a client needs to check changes in advance.
    fields:
      - {name: all_principals, type: bool, doc: 'True if every principal is listed. That needs `secure`, or both Describe and DescribeConfigs ACLs on the cluster. Without `secure`, each password is an empty access_secret.'}
      - {name: caller_host, type: string, doc: 'The IP address of the connection, or empty if it has none.'}
      - {name: sign_in_methods, type: u8, doc: 'The methods with which an administrator must be able to sign in after a change: the sum of 1 for passwords, 2 for certificates and 4 for tokens. It is 0 on the admin socket, and without all_principals.'}
  - name: access_principal
    doc: A principal with its passwords, roles, grants and quota.
    fields:
      - {name: name, type: string, doc: 'The name, including its kind.'}
      - {name: disabled, type: bool, doc: 'True if it cannot authenticate.'}
      - {name: secrets, type: '[]access_secret', doc: 'A user''s password verifiers: at most two, newest first.'}
      - {name: roles, type: '[]string', doc: 'Its roles, as role:NAME.'}
      - {name: grants, type: '[]access_grant', doc: 'Its direct grants, excluding those of its roles.'}
      - {name: quota, type: access_quota, doc: 'Its quota.'}
