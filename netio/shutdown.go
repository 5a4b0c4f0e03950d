package netio

// Drain begins the end: the sessions refuse requests that arrive from now on, and answer those
// under way.
func (r *Reactor) Drain() { r.enter(Draining) }

// SendShutdown has every client told that the broker is gone in a moment.
func (r *Reactor) SendShutdown() { r.enter(Closing) }

// enter tells the sessions of the next phase.
func (r *Reactor) enter(phase Phase) {
	if r.phase >= phase {
		return
	}
	r.begin()
	r.phase = phase
	for i := range r.slots {
		if c := r.slots[i].conn; c != nil && c.state == connOpen {
			c.unthrottle()
			c.session.Tick()
		}
	}
	r.Flush()
}

// Drained says whether no request is under way and no answer waits to be sent.
func (r *Reactor) Drained() bool {
	for i := range r.slots {
		if c := r.slots[i].conn; c != nil && c.state == connOpen &&
			(c.session.Busy() || !c.out.empty() || c.socket.Buffered() > 0) {
			return false
		}
	}
	return true
}
