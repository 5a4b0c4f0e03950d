package netio

import "github.com/pulsemq/pulsemq/netio/secure"

// tlsStream is the stream of a socket that speaks TLS.
type tlsStream struct {
	*socket
	tls *secure.Conn
}

// received decrypts incoming bytes. The rest of a large batch goes straight into its slab.
func (s *tlsStream) received(b []byte) {
	if s.conn.Open() && s.tls.Decrypt(b, s.conn) != nil {
		s.conn.End()
	}
}

// Write encrypts and queues p.
func (s *tlsStream) Write(p []byte) error { return s.tls.Encrypt(p) }

// Writev encrypts and queues the slices.
func (s *tlsStream) Writev(ps [][]byte) error { return s.tls.Encrypt(ps...) }

// CloseWrite shuts down the write side of both TLS and TCP.
func (s *tlsStream) CloseWrite() {
	s.tls.CloseWrite()
	s.socket.CloseWrite()
}
