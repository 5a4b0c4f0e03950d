package replica

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// outpace appends faster than a learner may copy, until its copy is installed. It returns the longest time
// for which the learner rejected new entries.
func (s *stored) outpace() (longestPause int64) {
	s.t.Helper()
	leader, learner := s.nodes[0], s.nodes[1]
	const entryBytes, entriesPerTurn = 1 << 10, 3
	unlimited := leader.replicator.Limits.CopyRate
	writer, entry := leader.Replica(), make([]byte, entryBytes)
	leader.replicator.Limits.CopyRate, leader.replicator.copyBudget = 100*entryBytes, 0
	acceptedAt := s.now
	s.until("the copy", func() bool {
		if f := learner.partition().logCopy; f == nil || s.now >= f.pausedUntil {
			acceptedAt = s.now
		}
		longestPause = max(longestPause, s.now-acceptedAt)
		for range entriesPerTurn {
			entry[0]++
			_, err := writer.AppendControl(format.FrameState, entry, core.DurabilitySync)
			s.must(err)
		}
		return learner.store.Stats().Copies > 0
	})
	leader.replicator.Limits.CopyRate = unlimited
	s.until("replication after the copy", s.same)
	return longestPause
}

func TestCopyFinishesWhileProducersAreFaster(t *testing.T) {
	s := newStored(t, Voters{1})
	s.produce(8)
	s.must(s.nodes[0].store.Trim(s.nodes[0].log, 6))
	s.pass(2e9)
	s.planLearner()
	s.outpace()
}

// The log has one segment, so the repair can keep nothing, and its rounds outlast repairPauseMax.
func TestRepairFinishesWhileProducersAreFaster(t *testing.T) {
	s := newStoredWith(t, Voters{1}, 64<<20)
	s.planLearner()
	s.produce(2)
	s.hurt(s.nodes[1], 0)
	if pause := s.outpace(); pause <= repairPauseMax {
		t.Errorf("the pause ended after %v, although the leader doesn't need this replica", time.Duration(pause))
	}
	if left := s.nodes[1].corruptRanges(); len(left) > 0 {
		t.Errorf("these ranges are still corrupt: %v", left)
	}
}

func TestRepairDoesNotExtendItsPauseWhileCommitsNeedTheReplica(t *testing.T) {
	s := newStoredWith(t, Voters{1, 2}, 64<<20)
	leader, follower := s.nodes[0], s.nodes[1]
	s.produce(2)
	s.hurt(follower, 0)
	writer, pausedUntil := leader.Replica(), int64(0)
	s.until("the repair", func() bool {
		if f := follower.partition().logCopy; f != nil {
			if s.now < pausedUntil && f.pausedUntil > pausedUntil {
				t.Fatal("the pause was extended")
			}
			pausedUntil = f.pausedUntil
		}
		_, err := writer.AppendControl(format.FrameState, []byte{byte(s.now >> 24)}, core.DurabilitySync)
		s.must(err)
		return len(follower.corruptRanges()) == 0
	})
	if pausedUntil == 0 {
		t.Error("the replica never paused")
	}
}
