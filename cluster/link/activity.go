package link

import (
	"sync"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
)

// Activity records which nodes have sent anything, on any connection of any thread. A node whose
// beats are held up is then still heard while its other data arrives.
type Activity struct {
	mu    sync.Mutex
	flags map[core.NodeID]*atomic.Bool // one for each node that has been a member since startup
}

// of returns a node's flag.
func (a *Activity) of(node core.NodeID) *atomic.Bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.flags == nil {
		a.flags = map[core.NodeID]*atomic.Bool{}
	}
	if a.flags[node] == nil {
		a.flags[node] = new(atomic.Bool)
	}
	return a.flags[node]
}

// Watch makes an open session with a member record its input. Call it on the session's thread.
func (a *Activity) Watch(s *Session) { s.active = a.of(s.peer.Node) }

// Watched reports whether an Activity watches the session.
func (s *Session) Watched() bool { return s.active != nil }
