package netio

// Pause stops reading from the client, or goes on with it, so that TCP holds back one that knows no
// windows. What has been read already still arrives, and where the system cannot pause everything
// does: a session keeps its bounds all the same.
func (c *Conn) Pause(paused bool) {
	if c.paused == paused {
		return
	}
	c.paused, c.heard = paused, c.reactor.awake
	if c.polled != nil {
		c.polled.watchReads(!paused)
	}
}

// Paused says whether the client's silence is of the session's making.
func (c *Conn) Paused() bool { return c.paused }
