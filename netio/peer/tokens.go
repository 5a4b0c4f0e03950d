package peer

import (
	"sync"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// announcedToken is the newest core.StartToken that a member has announced. Start tokens let the
// cluster detect a node that restarts from an old copy of its data directory. A node renews its
// token after writing data, so the announced token is newer than the one in the metadata. It is
// kept in memory only.
type announcedToken struct {
	incarnation link.DirectoryID
	token       core.StartToken
}

// tokenTable holds the announced tokens. The control thread writes it, and all threads read it.
type tokenTable struct {
	mu     sync.Mutex
	newest map[core.NodeID]announcedToken
}

func (t *tokenTable) get(node core.NodeID) announcedToken {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.newest[node]
}

func (t *tokenTable) set(node core.NodeID, token announcedToken) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.newest[node] = token
}

// recordToken remembers the token in a member's MessageToken.
func (r *Router) recordToken(peer *link.Hello, body []byte) {
	if len(body) != core.StartTokenBytes || !r.isMember(peer) {
		return
	}
	w, token := r.tokens.get(peer.Node), core.ParseStartToken(body)
	if token.Value != w.token.Value || token.Renewals > w.token.Renewals {
		r.tokens.set(peer.Node, announcedToken{peer.DirectoryID, token})
	}
}

// isStaleCopy reports whether a peer's data directory lacks a token that the peer once announced.
func (r *endpoint) isStaleCopy(peer *link.Hello) bool {
	w := r.tokens.get(peer.Node)
	// The HELLO lists the peer's tokens as of when it connected. If the peer has renewed its token
	// since, that list lacks the announced token even though the directory is not an old copy. A
	// renewed token keeps its Value, so compare that too.
	return w.incarnation == peer.DirectoryID && !peer.Recovering &&
		peer.History.Newest().Value != w.token.Value && !peer.History.Includes(w.token)
}

// AnnouncedToken returns the newest token that a node has announced to this one.
func (r *Router) AnnouncedToken(node core.NodeID) core.StartToken { return r.tokens.get(node).token }
