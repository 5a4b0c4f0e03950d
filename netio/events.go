package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Receive handles incoming bytes, which need not align with frames. Bytes that were read into
// ReadBuffer are already in place.
func (c *Conn) Receive(b []byte) {
	r := c.reactor
	r.beginEvent()
	c.lastReadAt = r.uptime
	r.Stats.BytesReceived += uint64(len(b))
	c.received += int64(len(b))
	r.limitUnsent(c)
	c.enforcePolicy()
	if c.state == connOpen && c.login.endReason == "" {
		c.session.Receive(b)
	}
	clear(r.packs) // the next event needs new shared slabs
}

// OnClose is called once when the connection is gone, whichever side closed it.
func (c *Conn) OnClose() {
	if c.state == connClosed {
		return
	}
	c.state = connClosed
	c.dropOutput()
	c.session.OnClose()
	for shard := range c.reactor.links {
		if c.usedShards&(1<<shard) != 0 {
			c.Submit(core.ShardID(shard), &mail.Request{Kind: mail.RequestDisconnect})
		}
	}
	c.dropReads()
	c.reactor.auth.release(c.Principal, c.reactor.now)
	c.reactor.release(c)
}

// TrimInterval is how often a connection frees the memory that it has not needed since the last time, in
// nanoseconds. Waiting until it is idle would not be enough, because a client that polls is never idle.
const TrimInterval = int64(1e9)

// TrimDue reports whether a session must free its spare memory in this call to Tick.
func (c *Conn) TrimDue() bool { return c.reactor.uptime-c.trimmedAt >= TrimInterval }

// tick checks deadlines.
func (c *Conn) tick() {
	c.checkAccess()
	c.unthrottle()
	switch c.state {
	case connOpen:
		c.trackWriteProgress()
		_, slow := c.Slow()
		c.session.Tick()
		if slow {
			c.End()
		}
		if c.TrimDue() {
			c.trimmedAt = c.reactor.uptime
			c.trackDelivery()
			c.out.records.Trim()
			c.throttle.acks.Trim()
		}
	case connEnding:
		c.halfClose()
		if c.reactor.uptime-c.endedAt >= lingerTime {
			c.socket.Close()
		}
	}
	c.evictIfRequested()
}
