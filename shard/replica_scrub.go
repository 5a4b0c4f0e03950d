package shard

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A client asks only the leader to scrub a partition. The leader passes the request on to its
// followers, and reports the scrub as running until they have finished. A follower that finds
// corruption logs it, reports it to the leader and repairs its replica from the leader's.
//
// A follower's answer is empty if it has no replica, and otherwise
//
//	1 u8 | (base offset i64, next offset i64)...

const scrubRangeBytes = 16

// followerScrub is a leader's request to one follower. It is repeated until it is answered.
type followerScrub struct {
	port.RPC
	machine *Machine
	node    core.NodeID
	done    bool
	doneAt  int64 // monotonic
	// result is nil until the follower has finished. It stays nil if the follower had no replica.
	result *proto.FollowerScrub
}

// OnResponse records what the follower has found.
func (s *followerScrub) OnResponse(response *mail.Message) {
	if s.done, s.doneAt = true, s.machine.Now; len(response.Body) == 0 {
		return
	}
	s.result = &proto.FollowerScrub{NodeID: uint32(s.node)}
	for b := response.Body[1:]; len(b) >= scrubRangeBytes; b = b[scrubRangeBytes:] {
		s.result.Damages = append(s.result.Damages, proto.DamagedRange{
			BaseOffset: int64(binary.BigEndian.Uint64(b)),
			NextOffset: int64(binary.BigEndian.Uint64(b[8:]))})
	}
}

// ownScrub is a follower's side of a followerScrub. It keeps what the scrub finds, because a repair
// may remove the corruption before the leader asks again.
type ownScrub struct {
	requestID uint64
	running   bool
	response  []byte
}

// scrubFollowers asks the followers that are in sync to scrub their replicas. r is nil on a
// standalone broker.
func (r *localReplica) scrubFollowers() {
	if r == nil {
		return
	}
	m, id := r.machine(), r.applied.ID
	if !r.followersScrubbing() {
		r.scrubs = nil // the results of the previous scrub
	}
	for _, node := range r.assignment.Voters[:r.assignment.Voters.Count()] {
		if node == m.Options.Rules.Node || !r.log.InSync(node) ||
			slices.ContainsFunc(r.scrubs, func(s *followerScrub) bool { return s.node == node }) {
			continue
		}
		s := &followerScrub{machine: m, node: node}
		r.scrubs = append(r.scrubs, s)
		m.SendRPC(&s.RPC, s, &mail.Message{Kind: mail.MessageScrubReplica, To: m.AddressAt(node, id),
			Body: binary.BigEndian.AppendUint64(nil, uint64(id))})
	}
	r.watch()
}

// followersScrubbing reports whether a follower is still scrubbing. It gives up on those that are
// no longer in sync. r is nil on a standalone broker.
func (r *localReplica) followersScrubbing() bool {
	if r == nil {
		return false
	}
	r.endScrubs(func(s *followerScrub) bool { return !s.done && !r.log.InSync(s.node) })
	return slices.ContainsFunc(r.scrubs, func(s *followerScrub) bool { return !s.done })
}

// followerResults lists the followers that have finished the latest scrub. r is nil on a standalone
// broker.
func (r *localReplica) followerResults() (results []proto.FollowerScrub) {
	for i := 0; r != nil && i < len(r.scrubs); i++ {
		if result := r.scrubs[i].result; result != nil {
			results = append(results, *result)
		}
	}
	return results
}

// awaitsRepair reports whether a follower's log is corrupt, and this leader's is not. A scrub's result
// stands in for the follower's own report until that has had time to arrive. r is nil on a standalone
// broker.
func (r *localReplica) awaitsRepair(node core.NodeID) bool {
	if r == nil || r.corrupt() {
		return false
	}
	return r.log.CorruptOn(node) || slices.ContainsFunc(r.scrubs, func(s *followerScrub) bool {
		return s.node == node && s.result != nil && len(s.result.Damages) > 0 &&
			r.machine().Now-s.doneAt < int64(replica.CorruptionReportDelay)
	})
}

// watchOwnScrub records what a scrub for the leader has found so far, and reports whether it is
// still running.
func (r *localReplica) watchOwnScrub() bool {
	own := r.ownScrub
	if own == nil || !own.running || r.log == nil {
		return false
	}
	storage := partitionStorage(r.machine().Store, r.applied.Log)
	if len(storage.Damages) > 0 {
		own.response = []byte{1}
	}
	for _, d := range storage.Damages {
		own.response = binary.BigEndian.AppendUint64(own.response, uint64(d.Range.BaseOffset))
		own.response = binary.BigEndian.AppendUint64(own.response, uint64(d.Range.NextOffset))
	}
	own.running = storage.Verifying
	return own.running
}

func (r *localReplica) endScrubs(over func(*followerScrub) bool) {
	r.scrubs = slices.DeleteFunc(r.scrubs, func(s *followerScrub) bool {
		if !over(s) {
			return false
		}
		s.Cancel()
		return true
	})
}

// scrub starts a scrub at a leader's first request, and responds to a retry once the scrub has
// finished.
func (s *replicas) scrub(msg *mail.Message) {
	m := s.machine
	if len(msg.Body) != 8 || m.Elsewhere(msg.Subject()) { // the sender tries again
		return
	}
	var response mail.Message
	if r := s.byID[msg.Subject()]; r != nil && r.log != nil {
		if r.ownScrub == nil || r.ownScrub.requestID != msg.RequestID {
			r.ownScrub = &ownScrub{requestID: msg.RequestID, running: true, response: []byte{1}}
			m.Store.Verify(r.applied.Log)
			r.watch()
		}
		if r.watchOwnScrub() {
			return
		}
		response.Body = r.ownScrub.response
	}
	m.RespondToRPC(msg.From, msg.RequestID, response)
}
