package link

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// redialMin and redialMax bound the wait between two attempts to connect. It doubles until a
// connection has been opened.
const (
	redialMin = 50 * time.Millisecond
	redialMax = time.Second
)

// redialsPerTick bounds the attempts that do not wait for a tick.
const redialsPerTick = 3

// Control stands in the place of a shard for the link that belongs to the whole node. It carries
// pings and the messages of any shard, and no batches that they could wait behind.
const Control core.ShardID = core.ShardsMax

// Link is the way from one shard of this node to one other node. It keeps one connection open, and
// nothing of what was sent on it: when the next one is opened its owner decides what to send again.
type Link struct {
	Shard core.ShardID
	Node  core.NodeID // 0: whoever is at the address
	// Address is asked by whoever dials, before every attempt.
	Address func() string

	session *Session // nil while there is no connection
	dialing bool
	urgent  bool          // to be dialed by the next Redial
	redials int           // since the last tick
	wait    time.Duration // after the next failure
	due     int64         // monotonic, of the next attempt
	err     error         // why there is no connection
}

// Tick tells whether to dial now. Dialed or Failed says what became of it.
func (l *Link) Tick(now int64) (dial bool) {
	l.redials = 0
	switch {
	case l.session != nil && l.session.state == stateOpen:
		l.wait = redialMin
	case l.session != nil && l.session.state == stateClosed:
		l.Failed(now, l.session.err)
		l.session = nil
	}
	if l.session != nil || l.dialing || now < l.due {
		return false
	}
	l.dialing = true
	return true
}

// redial tells whether to dial before the next tick.
func (l *Link) redial() bool {
	urgent := l.urgent
	l.urgent = false
	if !urgent || l.dialing || l.redials == redialsPerTick ||
		l.session != nil && l.session.state != stateClosed {
		return false
	}
	if l.session != nil {
		l.err = l.session.err
	}
	l.session, l.dialing, l.wait = nil, true, redialMin
	l.redials++
	return true
}

// Dialed begins the session of a new connection.
func (l *Link) Dialed(self *Self, conn core.Conn, owner Owner) *Session {
	l.dialing, l.session = false, self.Dial(conn, owner, l.Shard, l.Node)
	return l.session
}

// Failed puts the next attempt off.
func (l *Link) Failed(now int64, err error) {
	l.dialing, l.err = false, err
	l.wait = max(l.wait, redialMin)
	l.due = now + int64(l.wait)
	l.wait = min(2*l.wait, redialMax)
}

// Session is the open connection, or nil.
func (l *Link) Session() *Session {
	if l.session == nil || !l.session.Open() {
		return nil
	}
	return l.session
}

// Err says why there is no open connection, as far as that is known; nil while there is one.
func (l *Link) Err() error {
	if l.Session() != nil {
		return nil
	}
	return l.err
}
