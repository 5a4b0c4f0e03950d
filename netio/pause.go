package netio

// Pause stops or resumes reading, so that TCP applies backpressure to clients without flow control.
// Bytes that were already read are still delivered, and some systems cannot pause at all, so a
// session must still enforce its limits.
func (c *Conn) Pause(paused bool) {
	if c.paused == paused {
		return
	}
	c.paused, c.heard = paused, c.reactor.awake
	if c.polled != nil {
		c.polled.watchReads(!paused)
	}
}

// Paused reports whether the session has paused reading.
func (c *Conn) Paused() bool { return c.paused }
