package shard

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/aborted"
)

// A consumer can opt in to reading from a follower, up to the follower's commit index. It is
// redirected to the leader if the follower falls behind.

// readsFromFollower reports whether this replica can serve a request as a follower.
func (r *localReplica) readsFromFollower(q *mail.Request) bool {
	if r.isReadOnlyLeader() {
		return r.mayServeReadOnly(q)
	}
	return q.LeaderEpoch == proto.LeaderEpochAnyReplica &&
		(q.Kind == mail.RequestFetch || q.Kind == mail.RequestSubscribe ||
			q.Kind == mail.RequestDescribe) && r.caughtUp()
}

// isReadOnlyLeader reports whether full disks keep this leader from committing its epoch's first entry.
// Like a follower, it can still serve the records that it knows to be committed.
func (r *localReplica) isReadOnlyLeader() bool {
	return r.serving == nil && r.log != nil && r.log.AwaitsBacklog() && r.applied.kind == kindData &&
		r.applied.replayErr == nil && !r.lostState() && !r.machine().Stopping
}

// mayServeReadOnly reports whether a read-only leader knows the response to a request. It doesn't know
// the end of the log if the previous leader may have committed more records.
func (r *localReplica) mayServeReadOnly(q *mail.Request) bool {
	knowsEnd := r.committedEnd() == r.applied.Replica.LogEndOffset()
	switch q.Kind {
	case mail.RequestFetch, mail.RequestSubscribe:
		return true
	case mail.RequestListOffset:
		return knowsEnd || q.Lookup == mail.LookupEarliest || q.Lookup == mail.LookupEpochEnd
	}
	return knowsEnd && q.Kind == mail.RequestDescribe
}

// committedEnd returns the offset before which all records are committed, and in no open transaction.
func (r *localReplica) committedEnd() core.Offset {
	committed := followerTransactions{applied: r.applied}
	return min(r.applied.HighWatermark(), committed.ReadLimit())
}

// caughtUp reports whether this follower is up to date. That requires every voter to be reachable.
// An unreachable voter might have become the leader, and the follower would not notice, because the
// old leader is still up and simply has nothing to send.
func (r *localReplica) caughtUp() bool {
	return r.log != nil && r.log.KeepsUp() && !r.machine().Stopping && r.machine().Store.DiskState() != segment.DiskStalled &&
		!slices.ContainsFunc(r.assignment.Voters[:], func(node core.NodeID) bool {
			return node != 0 && !r.log.IsReachable(node)
		})
}

// serveFollowerRead handles a read request on a follower.
func (r *localReplica) serveFollowerRead(q *mail.Request) *proto.Error {
	isLookup := q.Kind == mail.RequestListOffset || q.Kind == mail.RequestDescribe && r.isReadOnlyLeader()
	if err := r.applied.CheckFetchOffset(q.Offset, q.LastEpoch, q.Gaps); err != nil && !isLookup {
		if r.isReadOnlyLeader() && q.Offset < r.applied.Replica.LogStartOffset() {
			return err
		}
		return r.notLeader() // only the leader knows whether the reader is wrong or just ahead
	}
	if !isLookup && q.Kind != mail.RequestDescribe && r.applied.Replica.LogStartOffset() <= q.Offset &&
		q.Offset < r.applied.Replica.LocalStart() {
		return mail.ErrOffloadedOnFollower
	}
	if r.followerReads == nil {
		from := r.applied
		p := newPartition(r.machine(), from.ID, from.Topic, from.Number)
		p.Log, p.Replica, r.followerReads = from.Log, from.Replica, p
		r.shareManifest()
		p.Follower = true
		p.AttributesEnd = math.MaxInt64 // batches are not inspected, so assume attributes
		r.limitFollowerReads()
		r.watch()
	}
	return r.machine().dispatch(r.followerReads, q)
}

// stopFollowerReads redirects this follower's readers to the leader.
func (r *localReplica) stopFollowerReads() {
	if p := r.followerReads; p != nil {
		r.followerReads = nil
		p.retire(r.notLeader())
	}
}

// readablePartition returns the partition that serves reads here, or nil if there is none.
func (m *Machine) readablePartition(id core.PartitionID) *partition {
	p := m.partitions[id]
	if p == nil && m.replicas.byID[id] != nil {
		return m.replicas.byID[id].followerReads
	}
	return p
}

// followerTransactions is the port.TransactionView of a follower's readers. It uses the committed
// state, and stops before an unapplied transactional batch, because the high watermark can pass a
// batch that the state does not include yet. It does not stop before plain batches: entries are
// applied only once they are fsynced, and a topic with durability none may never fsync them.
type followerTransactions struct {
	applied *partitionState
	none    aborted.Table // used until a transaction is applied
}

// limitFollowerReads gives the follower's readers a transaction view once the replica has received a
// transactional batch or a marker.
func (r *localReplica) limitFollowerReads() {
	if p := r.followerReads; p != nil && p.Transactions == nil &&
		(r.receivedTransaction || r.applied.Transactions != nil) {
		p.Transactions = &followerTransactions{applied: r.applied}
	}
}

func (f *followerTransactions) ReadLimit() core.Offset {
	limit := f.applied.Log.TransactionsAppliedBelow()
	if state := f.applied.Transactions; state != nil {
		return min(limit, state.ReadLimit())
	}
	return limit
}

func (f *followerTransactions) GapStart(stable core.Offset) core.Offset {
	if state := f.applied.Transactions; state != nil {
		return state.GapStart(stable)
	}
	return stable
}

// GapOffsets knows of no gaps, because only a leader reports lag.
func (f *followerTransactions) GapOffsets(_, _ core.Offset) core.Offset { return 0 }

func (f *followerTransactions) Aborted() *aborted.Table {
	if state := f.applied.Transactions; state != nil {
		return state.Aborted()
	}
	return &f.none
}
