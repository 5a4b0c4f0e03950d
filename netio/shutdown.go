package netio

// AckForwarder is a Session whose client can acknowledge its jobs only at the node that delivered them.
type AckForwarder interface {
	// AwaitsAcks reports whether the client has unacknowledged jobs from a partition that has a new leader.
	AwaitsAcks() bool
}

// AwaitsAcks reports whether any session awaits acks, which would be lost if the node stopped.
func (r *Reactor) AwaitsAcks() bool {
	for i := range r.slots {
		if c := r.slots[i].conn; c != nil && c.state == connOpen {
			if s, ok := c.session.(AckForwarder); ok && s.AwaitsAcks() {
				return true
			}
		}
	}
	return false
}

// Drain starts the shutdown. Sessions reject new requests and finish those in flight.
func (r *Reactor) Drain() { r.setPhase(Draining) }

// SendShutdown notifies every client that the broker is about to stop.
func (r *Reactor) SendShutdown() { r.setPhase(Closing) }

// setPhase moves to a later phase and notifies the sessions.
func (r *Reactor) setPhase(phase Phase) {
	if r.phase >= phase {
		return
	}
	r.beginEvent()
	r.phase = phase
	for i := range r.slots {
		if c := r.slots[i].conn; c != nil && c.state == connOpen {
			c.unthrottle()
			c.session.Tick()
		}
	}
	r.Flush()
}

// Drained reports whether no request is in flight and no response is waiting to be sent. It ignores
// clients that have stopped reading, because one frozen consumer would prolong the outage for all others.
func (r *Reactor) Drained() bool {
	for i := range r.slots {
		c := r.slots[i].conn
		if c == nil || c.state != connOpen || c.blocked && r.uptime-c.out.stuckSince >= unsentStallMax {
			continue
		}
		if c.session.Busy() || !c.out.empty() || c.socket.Buffered() > 0 {
			return false
		}
	}
	return true
}

// ResetOnClose makes a reset follow the end of the stream, if the client has received all output. The client's
// next write then fails. Otherwise that write would succeed and get no response, and the client, which can't
// know whether the request arrived, would back off before it reconnects.
func (c *Conn) ResetOnClose() {
	if s := c.rawSocket; s != nil && !s.closed && c.out.empty() && s.Buffered() == 0 && s.Undelivered() == 0 {
		_ = s.events.SetLinger(0)
	}
}
