package netio

import (
	"github.com/pulsemq/pulsemq/netio/secure"
)

// sealedBytesMax is how many encrypted bytes gather before they are written.
const sealedBytesMax = 256 << 10

// tlsBuffers are shared by the connections of a loop: nothing stays in them after a call.
type tlsBuffers struct {
	plain  []byte // decrypted
	record []byte // small slices on their way into one record
	sealed []byte
}

// tlsStream is the stream of a socket that speaks TLS.
type tlsStream struct {
	*socket
	tls    *secure.Conn
	broken bool
}

// received decrypts all that has come, the rest of a large batch straight into its slab.
func (s *tlsStream) received(b []byte) {
	buffers := &s.loop.tls
	if buffers.plain == nil {
		buffers.plain = make([]byte, readBufferBytes)
	}
	s.tls.Feed(b)
	for more := true; more && !s.broken && !s.closed; {
		into := s.conn.Room()
		if len(into) == 0 {
			into = buffers.plain
		}
		n, err := s.tls.Read(into)
		s.conn.Receive(into[:n]) // also nothing: a part of a record is a sign of life
		more, s.broken = n == len(into), err != nil
	}
	s.tls.Feed(nil)
	if s.tls.Owes() {
		_ = s.Write(nil)
	}
	if s.broken {
		s.conn.End()
	}
}

// Write encrypts and queues p.
func (s *tlsStream) Write(p []byte) error { return s.Writev([][]byte{p}) }

// Writev encrypts the slices into full records.
func (s *tlsStream) Writev(ps [][]byte) error {
	buffers := &s.loop.tls
	record := buffers.record[:0]
	for _, p := range ps {
		for len(p) > 0 {
			n := min(len(p), secure.RecordBytesMax-len(record))
			full := p[:n]
			if p = p[n:]; n < secure.RecordBytesMax {
				if record = append(record, full...); len(record) < secure.RecordBytesMax {
					break
				}
				full, record = record, record[:0]
			}
			if err := s.seal(full, sealedBytesMax); err != nil {
				return err
			}
		}
	}
	buffers.record = record
	return s.seal(record, 1)
}

// seal encrypts one record, and writes what has gathered once that has some bytes.
func (s *tlsStream) seal(p []byte, writeFrom int) error {
	buffers := &s.loop.tls
	sealed, err := s.tls.Seal(buffers.sealed, p)
	if err == nil && len(sealed) < writeFrom {
		buffers.sealed = sealed
		return nil
	}
	buffers.sealed = sealed[:0] // first: a write that fails has other connections flushed
	if failed := s.socket.Write(sealed); failed != nil {
		return failed
	}
	return err
}

// CloseWrite tells the client that no more bytes come, in TLS and in TCP.
func (s *tlsStream) CloseWrite() {
	_ = s.socket.Write(s.tls.SealEnd(nil))
	s.socket.CloseWrite()
}
