package netio

// Pause stops or resumes reading, so that TCP applies backpressure to clients without flow control.
// Bytes that were already read are still delivered, and some systems cannot pause at all, so a
// session must still enforce its limits.
func (c *Conn) Pause(paused bool) {
	if c.paused == paused {
		return
	}
	c.paused, c.lastReadAt = paused, c.reactor.uptime
	if !paused {
		c.resumedTick = c.reactor.ticks
	}
	if c.rawSocket != nil {
		c.rawSocket.setReadEvents(!paused)
	}
}

// Paused reports whether the session has paused reading.
func (c *Conn) Paused() bool { return c.paused }
