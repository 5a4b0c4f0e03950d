package ledger

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A follower can't reject what its leader has appended. A partition's state therefore grows only as far as
// all of its replicas have room for it.

// roomOn estimates how much a kind can still grow on a node. It returns Room and false for this node, and
// for one that hasn't announced its memory.
func (l *Ledger) roomOn(node core.NodeID, kind StateKind) (room int, isPeer bool) {
	if l.node != nil {
		if deficit, known := l.node.deficit(node); known {
			return max(l.guaranteed(), l.budgets[kind].Limit()-deficit) - l.charged(kind), true
		}
	}
	return l.Room(kind), false
}

// CheckNode returns an error if a node has no room for some bytes.
func (l *Ledger) CheckNode(node core.NodeID, kind StateKind, bytes int) *proto.Error {
	switch room, isPeer := l.roomOn(node, kind); {
	case !isPeer:
		return l.Reserve(kind, 0, NewState.FollowedBy(bytes))
	case room < bytes:
		l.want(bytes)
		return l.peerError(node, kind)
	}
	return nil
}

func (l *Ledger) peerError(node core.NodeID, kind StateKind) *proto.Error {
	err := *l.errors[kind]
	err.Text += OnNode(node)
	return &err
}

// OnNode returns the end of an error message that names the node that lacks memory, or "" for 0.
func OnNode(node core.NodeID) string {
	if node == 0 {
		return ""
	}
	return fmt.Sprintf(" on node %d", node)
}

// fullestReplica returns the least room on any of a partition's nodes. The peer is 0 for this node.
func (l *Ledger) fullestReplica(replicas []core.NodeID, kind StateKind, class StateClass) (room int, peer core.NodeID) {
	room = l.roomFor(kind, class)
	for _, node := range replicas {
		if other, _ := l.roomOn(node, kind); other-l.margin(class) < room {
			room, peer = other-l.margin(class), node
		}
	}
	return room, peer
}

// RoomOnAll returns how much state of a class all of a partition's replicas have room for.
func (l *Ledger) RoomOnAll(replicas []core.NodeID, kind StateKind, class StateClass) int {
	room, _ := l.fullestReplica(replicas, kind, class)
	return room
}

// ReserveOnAll is like Reserve, for all of a partition's replicas.
func (l *Ledger) ReserveOnAll(replicas []core.NodeID, kind StateKind, bytes int, class StateClass) *proto.Error {
	if room, peer := l.fullestReplica(replicas, kind, class); room < bytes && l.roomFor(kind, class) >= bytes {
		if l.want(bytes + l.margin(class)); !l.takeAllowance(kind, bytes) {
			return l.peerError(peer, kind)
		}
	}
	return l.Reserve(kind, bytes, class)
}

// RejectOnAll is like Reject. If only another node lacks the room, it returns that node.
func (l *Ledger) RejectOnAll(replicas []core.NodeID, kind StateKind, bytes int, class StateClass) core.NodeID {
	if room, peer := l.fullestReplica(replicas, kind, class); room < bytes && l.roomFor(kind, class) >= bytes {
		l.want(bytes + l.margin(class))
		return peer
	}
	l.Reject(bytes)
	return 0
}
