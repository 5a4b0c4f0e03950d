package shard

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A client asks only the leader to scrub a partition. The leader passes the request on to its
// followers, and reports the scrub as running until they have finished. A follower that finds
// corruption logs it and repairs its replica from the leader's.

// followerScrub is a leader's request to one follower. It is repeated until it is answered.
type followerScrub struct {
	port.Question
	node core.NodeID
	done bool
}

// Answered records that the follower has finished.
func (s *followerScrub) Answered(*mail.Message) { s.done = true }

// scrubFollowers asks the followers that are in sync to scrub their replicas. r is nil on a
// standalone broker.
func (r *localReplica) scrubFollowers() {
	if r == nil || r.machine().Ports.Members.Load().Level() < core.LevelSafeguards {
		return
	}
	m, id := r.machine(), r.applied.ID
	r.followersScrub()
	for _, node := range r.appointment.Voters[:r.appointment.Voters.Count()] {
		if node == m.Options.Rules.Node || !r.log.InSync(node) ||
			slices.ContainsFunc(r.scrubs, func(s *followerScrub) bool { return s.node == node }) {
			continue
		}
		s := &followerScrub{node: node}
		r.scrubs = append(r.scrubs, s)
		m.Ask(&s.Question, s, &mail.Message{Kind: mail.MessageScrubReplica, To: m.AddressAt(node, id),
			Body: binary.BigEndian.AppendUint64(nil, uint64(id))})
	}
	r.watch()
}

// followersScrub reports whether a follower is still scrubbing. It gives up on those that are no
// longer in sync. r is nil on a standalone broker.
func (r *localReplica) followersScrub() bool {
	if r == nil {
		return false
	}
	r.endScrubs(func(s *followerScrub) bool { return s.done || !r.log.InSync(s.node) })
	return len(r.scrubs) > 0
}

func (r *localReplica) endScrubs(over func(*followerScrub) bool) {
	r.scrubs = slices.DeleteFunc(r.scrubs, func(s *followerScrub) bool {
		if !over(s) {
			return false
		}
		s.Withdraw()
		return true
	})
}

// scrub starts a scrub at a leader's first request, and answers a repetition once it has finished.
func (s *replicas) scrub(question *mail.Message) {
	m := s.machine
	if len(question.Body) != 8 {
		return
	}
	if r := s.byID[core.PartitionID(binary.BigEndian.Uint64(question.Body))]; r != nil && r.log != nil {
		if r.scrubbed != question.Question {
			r.scrubbed = question.Question
			m.Store.Verify(r.applied.Log)
		}
		if m.Store.Verification(r.applied.Log).Asked {
			return
		}
	}
	m.AnswerQuestion(question.From, question.Question, mail.Message{})
}
