// Package conn manages one connection to one broker. It dials, performs the handshake, keeps as
// many requests in flight as the broker's window allows, and exchanges PINGs. It closes the
// connection if the broker stays silent or a request times out.
//
// Three goroutines live as long as a connection:
//
//	reader  reads frames, hands each response to its request, and outlives the two others
//	writer  admits waiting requests into the window, in order, and writes them with one system call
//	watch   looks for silence and for late answers
//
// Start writes a lone, small request itself if the connection is idle.
//
// A request's Done is called exactly once when the request completes. If the connection ends, Done
// is called after the reader and writer have stopped, so the caller can safely reuse the request's
// buffers.
package conn
