// Package core holds the broker's shared definitions: identifiers, limits, configuration,
// assertions, and the interfaces through which the state machines reach the outside world (Disk,
// FS, Clock, Conn, Workers). It imports only the standard library, so every other package can
// import it.
package core
