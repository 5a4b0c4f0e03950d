package link

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// redialMin and redialMax bound the backoff between connection attempts. It doubles until a
// connection opens.
const (
	redialMin = 50 * time.Millisecond
	redialMax = time.Second
)

// redialsPerTick limits how many immediate connection attempts a link makes between two ticks.
const redialsPerTick = 3

// Control is the pseudo shard of the node-wide link. That link carries pings and messages from any
// shard, but no batches, which could delay them.
const Control core.ShardID = core.ShardsMax

// Link connects one shard of this node to another node. It keeps one connection open and retains no
// sent data. After a reconnect, the owner decides what to resend.
type Link struct {
	Shard core.ShardID
	Node  core.NodeID // 0 means any node at the address
	// Address is called by the dialer before every attempt.
	Address func() string

	session *Session // nil while there is no connection
	dialing bool
	urgent  bool          // to be dialed by the next Redial
	redials int           // since the last tick
	wait    time.Duration // backoff after the next failure
	due     int64         // monotonic time of the next attempt
	err     error         // why there is no connection
}

// Tick reports whether to dial now. The caller passes the result to Dialed or Failed.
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

// redial reports whether to dial before the next tick.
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

// Failed records a failure and delays the next attempt.
func (l *Link) Failed(now int64, err error) {
	l.dialing, l.err = false, err
	l.wait = max(l.wait, redialMin)
	l.due = now + int64(l.wait)
	l.wait = min(2*l.wait, redialMax)
}

// Session returns the open session, or nil.
func (l *Link) Session() *Session {
	if l.session == nil || !l.session.Open() {
		return nil
	}
	return l.session
}

// Err returns the reason why there is no open connection, if known. It is nil while connected.
func (l *Link) Err() error {
	if l.Session() != nil {
		return nil
	}
	return l.err
}
