package shard

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A consumer that allows it reads from a follower, up to what that knows to be committed. Such
// readers are sent to the leader when the follower falls behind.

// readsFromFollower says whether this replica answers a request without leading.
func (r *localReplica) readsFromFollower(q *mail.Request) bool {
	return q.LeaderEpoch == proto.LeaderEpochAnyReplica &&
		(q.Kind == mail.RequestFetch || q.Kind == mail.RequestSubscribe ||
			q.Kind == mail.RequestDescribe) && r.keepsUp()
}

// keepsUp needs every voter to be heard: a silent one may lead by now, while the former leader
// lives on and has nothing more to send.
func (r *localReplica) keepsUp() bool {
	return r.log != nil && r.log.KeepsUp() && !r.machine().Stopping &&
		!slices.ContainsFunc(r.appointment.Voters[:], func(node core.NodeID) bool {
			return node != 0 && !r.log.Hears(node)
		})
}

// readHere takes a reader's request on a follower.
func (r *localReplica) readHere(q *mail.Request) *proto.Error {
	if r.applied.ReadableAt(q.Offset, q.LastEpoch) != nil {
		return r.notLeader() // the leader alone knows whether the reader is wrong, or ahead
	}
	if r.readers == nil {
		from := r.applied
		p := newPartition(r.machine(), from.ID, from.Topic, from.Number)
		p.Log, p.Replica, r.readers = from.Log, from.Replica, p
		p.fetches.hidden = math.MaxInt64 // nobody counts the bytes that come: every commit wakes
		p.AttributesEnd = math.MaxInt64  // nor looks at them
		r.watch()
	}
	return r.readers.receive(q)
}

// endReaders sends them to the leader.
func (r *localReplica) endReaders() {
	if p := r.readers; p != nil {
		r.readers = nil
		p.retire(r.notLeader())
	}
}

// readable is what readers of a partition wait on here; nil when there can be none.
func (m *Machine) readable(id core.PartitionID) *partition {
	p := m.partitions[id]
	if p == nil && m.replicas != nil && m.replicas.byID[id] != nil {
		return m.replicas.byID[id].readers
	}
	return p
}
