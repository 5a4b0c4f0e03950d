// Package fakebroker is an in-memory cluster for client tests that speaks the protocol over real
// sockets. It stores records, checks sequences and tracks producers like a real broker. Tests can
// move leaders, change addresses and inject failures (see Fault). It shares no code with the broker
// or the client except package proto.
package fakebroker
