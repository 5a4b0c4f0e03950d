command: AUTH
number: 1
version: 1
answered: true
errors: [INVALID_REQUEST]
examples: The SCRAM frames are the exchange of RFC 7677, section 3, with the name user and the secret pencil.
doc: |-
  Logs in. It follows [HELLO](hello.md) when the client has credentials and the answer to HELLO lists mechanisms; a
  broker that lists none asks for no login, and the client goes on without one. The client takes the mechanism from its own
  settings, never from that list. It sends one AUTH at a time until an answer says done. AUTH is outside of the window.

  **TLS.** An address that begins with `mqs://` means TLS 1.2 or 1.3 from the first byte on, with every broker of the
  cluster, and never a fallback. A client that speaks plainly to a TLS port gets one plain ERROR frame that says so. A
  TLS client that is answered with something other than TLS tells its user to try `mq://`. A client certificate that
  the broker trusts is a login and needs no AUTH.

  **SCRAM-SHA-256** follows RFC 5802 and RFC 7677 in two rounds, with the header `n,,`. Names and secrets are printable
  ASCII, so SASLprep changes nothing. The client checks that the broker's nonce begins with its own, refuses fewer than
  4,096 and more than 65,536 iterations, and verifies the signature in the second answer before it believes done.

  **BEARER** has one round: data is a JSON Web Token of the broker's OpenID Connect issuer. **PLAIN** (RFC 4616) and
  **OAUTHBEARER** (RFC 7628) are there for clients of Kafka.

  **Before a login** only HELLO, AUTH and PING are served, in frames of at most 16 KiB; the others are answered with
  UNAUTHENTICATED. Every failed login is answered with the same UNAUTHENTICATED after 200 ms, and a client reports it
  instead of trying again at once. The connection is closed after three failures, and when it has no login within
  `network.handshake-timeout`.

  **A login ends** when its token or certificate expires, its secret or user is removed, or a right to read is taken from a
  connection that reads. The broker then closes the connection with LOGIN_ENDED, and the client connects anew with the
  credentials that it has by then. To avoid that pause a client may repeat AUTH on the live connection, as the same
  principal, when 80 % of lifetime_ms have passed. [Rights](rights.md) says what a principal needs for each command.
request:
  doc: Carries one step of a login.
  fields:
    - {name: mechanism, type: string, doc: 'SCRAM-SHA-256 or BEARER begins a login; empty goes on with the one that has begun.'}
    - {name: data, type: bytes, doc: 'The message of the mechanism.'}
response:
  doc: Carries the broker's step.
  fields:
    - {name: done, type: bool, doc: 'The connection is logged in.'}
    - {name: data, type: bytes, doc: 'The message of the mechanism; may be empty.'}
  tagged:
    - {tag: 0, name: principal, type: string, doc: 'With done: who the connection is, such as user:billing.'}
    - {tag: 1, name: lifetime_ms, type: u64, doc: 'With done: in how many milliseconds the token expires. Absent for other logins.'}
    - {tag: 2, name: broker_version, type: string, doc: 'With done: the release, which HELLO leaves empty before a login.'}
