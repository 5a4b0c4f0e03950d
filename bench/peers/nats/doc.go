// Package nats runs NATS JetStream as a peer.
//
//	serve.go     the embedded server, which runs in its own process
//	wire.go      a raw protocol connection, so that the server is measured and not a client
//	singles.go   individually acknowledged messages, many in flight
//	fast.go      fast batch publish through the official client
//	verify.go    reads streams back
//	mark.go      the verification mark in every message
package nats
