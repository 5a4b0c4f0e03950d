command: AUTH
number: 1
version: 1
answered: true
errors: [INVALID_REQUEST]
examples: The SCRAM frames are the exchange in RFC 7677, section 3, with user name "user" and password "pencil".
doc: |-
  Authenticates the connection. If the [HELLO](hello.md) response lists authentication mechanisms, a client that has
  credentials sends AUTH next. If the list is empty, the client continues without authentication. The client always uses
  the mechanism that it is configured for, and never picks one from the broker's list. The client sends one AUTH at a
  time until a response has `done` set. AUTH does not count against the [request window](flow-control.md).

  If authentication is optional, HELLO lists the mechanisms and has the `principal` `anonymous`. A client without
  credentials then continues without AUTH.

  **TLS.** An `mqs://` address means TLS 1.2 or 1.3 from the first byte, for every broker in the cluster, with no
  fallback. A plaintext client on a TLS port gets one plaintext ERROR frame that explains the problem. A TLS client that
  gets a non-TLS response should suggest `mq://` to its user. A trusted client certificate authenticates the connection
  without AUTH.

  **SCRAM-SHA-256** follows RFC 5802 and RFC 7677 in two rounds, with the header `n,,`. User names and passwords are
  printable ASCII, so SASLprep has no effect. The client checks that the broker's nonce starts with the client's nonce,
  and rejects iteration counts outside 4,096 to 65,536. It verifies the signature in the second response before it
  trusts `done`.

  **BEARER** has one round, in which `data` is a JSON Web Token from the broker's OpenID Connect issuer. **PLAIN** (RFC
  4616) and **OAUTHBEARER** (RFC 7628) exist for Kafka clients.

  **Before authentication**, the broker accepts only HELLO, AUTH and PING, in frames of at most 16 KiB. Other commands
  return UNAUTHENTICATED. Every failed attempt to authenticate returns UNAUTHENTICATED with the same text after 200 ms. The
  client reports the error and does not retry immediately. The broker closes the connection after three failures, or if
  the client has not authenticated within `network.handshake-timeout`.

  **The error says whether [waiting can help](behaviour.md#rejected-credentials).** It has `credentials_invalid` for an unknown
  user, a wrong password, an expired token, and a token that none of the issuer's current keys has signed. Only a client with
  valid credentials gets `principal_disabled`. If the broker can't check the credentials, for example because it can't
  reach the issuer, it returns OVERLOADED instead.

  **Authentication ends** when the token or certificate expires, the password or user is removed, or a consuming
  connection loses its permission on a topic or group that it has read.
  The broker closes the connection with LOGIN_ENDED, and the client reconnects with
  its current credentials. To avoid the interruption, a client can repeat AUTH as the same principal after 80% of
  `lifetime_ms` has elapsed. [Permissions](rights.md) lists what each command requires.
request:
  doc: Carries one authentication step.
  fields:
    - {name: mechanism, type: string, doc: 'SCRAM-SHA-256 or BEARER starts an exchange. Empty continues the current one.'}
    - {name: data, type: bytes, doc: 'The mechanism''s message.'}
response:
  doc: Carries the broker's step.
  fields:
    - {name: done, type: bool, doc: 'True if the connection is now authenticated.'}
    - {name: data, type: bytes, doc: 'The mechanism''s message. May be empty.'}
  tagged:
    - {tag: 0, name: principal, type: string, doc: 'The authenticated principal, such as user:billing. Sent when `done` is true.'}
    - {tag: 1, name: lifetime_ms, type: u64, doc: 'Milliseconds until the token expires. Sent when `done` is true, and only for tokens.'}
    - {tag: 2, name: broker_version, type: string, doc: 'The broker''s release, which HELLO omits before authentication. Sent when `done` is true.'}
