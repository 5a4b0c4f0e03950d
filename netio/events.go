package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Receive handles incoming bytes, which need not align with frames. Bytes that were read into Room
// are already in place.
func (c *Conn) Receive(b []byte) {
	r := c.reactor
	r.begin()
	c.heard = r.awake
	r.Stats.BytesReceived += uint64(len(b))
	c.received += int64(len(b))
	r.limitUnsent(c)
	c.admit()
	if c.state == connOpen && c.login.ended == "" {
		c.session.Receive(b)
	}
	r.packs.end()
}

// Lost is called once when the connection is gone, whichever side closed it.
func (c *Conn) Lost() {
	if c.state == connClosed {
		return
	}
	c.state = connClosed
	c.dropOutput()
	c.session.Lost()
	for shard := range c.reactor.links {
		if c.touched&(1<<shard) != 0 {
			c.Tell(core.ShardID(shard), &mail.Request{Kind: mail.RequestDisconnect})
		}
	}
	c.reactor.gate.leave(c.Principal, c.reactor.now)
	c.reactor.release(c)
}

// restTime is the idle time after which a connection frees the memory that a burst needed.
const restTime = int64(1e9)

// tick checks deadlines.
func (c *Conn) tick() {
	c.review()
	c.unthrottle()
	switch c.state {
	case connOpen:
		c.watch()
		_, slow := c.Slow()
		c.session.Tick()
		if slow {
			c.End()
		}
		if c.Silence() >= restTime {
			c.out.records.Rest()
		}
	case connEnding:
		c.halfClose()
		if c.reactor.awake-c.ended >= lingerTime {
			c.socket.Close()
		}
	}
	c.giveWay()
}
