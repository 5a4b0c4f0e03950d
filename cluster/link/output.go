package link

// SlicesMax is the most slices that a session passes to one Writev of its connection. It is the
// kernel's limit, IOV_MAX.
const SlicesMax = 1024

// bodiesMax limits the bodies of one write. Each may have frame heads before it, and the last one
// also after it.
const bodiesMax = (SlicesMax - 1) / 2

// queuedBody is the body of a frame that has not been written yet. It stays in its owner's memory.
type queuedBody struct {
	at   int // its position in Session.out
	body []byte
}

// Cork holds back batches and messages until the next Flush, so that they leave in one write. The
// caller must not change their memory until then. Cork returns false if the session was corked
// already.
func (s *Session) Cork() bool {
	was := s.corked
	s.corked = true
	return !was
}

// Flush writes all pending output. A turn's acks are combined into one frame.
func (s *Session) Flush() {
	if s.corked = false; s.state == stateClosed {
		return
	}
	for sender := range s.inbound {
		if in := &s.inbound[sender]; in.returned > in.reported {
			s.appendAck(sender)
		}
	}
	s.write()
}

// send sends the body of the frame whose head was appended last.
func (s *Session) send(parts ...[]byte) {
	for _, part := range parts {
		if len(part) == 0 {
			continue
		}
		if s.bodies = append(s.bodies, queuedBody{len(s.out), part}); len(s.bodies) == bodiesMax {
			s.write()
		}
	}
	if !s.corked {
		s.write()
	}
}

// write writes the pending frames. It ignores errors, because a lost connection is reported through
// Lost.
func (s *Session) write() {
	s.written += uint64(len(s.out))
	if len(s.bodies) == 0 {
		if len(s.out) > 0 {
			_ = s.conn.Write(s.out)
			s.out = s.out[:0]
		}
		return
	}
	at := 0
	for _, b := range s.bodies {
		s.slices, at = append(s.slices, s.out[at:b.at], b.body), b.at
		s.written += uint64(len(b.body))
	}
	if at < len(s.out) {
		s.slices = append(s.slices, s.out[at:])
	}
	_ = s.conn.Writev(s.slices)
	clear(s.slices) // don't retain the bodies' memory
	clear(s.bodies)
	s.out, s.slices, s.bodies = s.out[:0], s.slices[:0], s.bodies[:0]
}
