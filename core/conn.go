package core

// Conn is a reactor's interface to one client connection. The broker implements it with gnet, and
// tests simulate it. All calls come from the reactor's thread.
type Conn interface {
	// Write queues p, copying any bytes that the socket does not accept immediately.
	Write(p []byte) error
	// Writev queues up to ResponseSlicesMax slices in order as one write, copying any bytes that the
	// socket does not accept immediately.
	Writev(ps [][]byte) error
	// Buffered returns the number of queued bytes that the socket has not accepted yet.
	Buffered() int
	// Remote is the peer's address for logs.
	Remote() string
	// Close tries to write the queued data and then closes the connection.
	Close()
}
