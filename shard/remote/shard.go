package remote

import (
	"container/list"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// stepsPerTurn limits how many partitions take a step in one turn.
const stepsPerTurn = 64

// Shard holds what the tiered partitions of a shard share.
type Shard struct {
	*port.Shard

	parts    list.List // of the *Part that serve
	runnable core.Queue[*Part]
	seen     clusterState

	timers   timers
	requests requests
	budget   budget
}

// clusterState is what a partition's mode depends on, other than its own topic's settings.
type clusterState struct {
	viewEpoch uint64
	mode      cluster.RemoteMode
	resumed   uint64
}

func (s *Shard) clusterState() clusterState {
	status := s.RemoteStatus()
	state := clusterState{mode: status.Mode, resumed: status.Resumed}
	if view := s.Ports.View(); view != nil {
		state.viewEpoch = view.Epoch()
	}
	return state
}

func (s *Shard) options() *port.RemoteOptions { return &s.Options.Remote }

// Run lets the partitions that have work take a step, and submits their requests.
func (s *Shard) Run() {
	if s.parts.Len() == 0 && s.runnable.Len() == 0 {
		return
	}
	if now := s.clusterState(); now != s.seen {
		s.clusterChanged(now)
	}
	for n := 0; n < stepsPerTurn && s.runnable.Len() > 0; n++ {
		p := s.runnable.Pop()
		if p.runnable = false; p.listed != nil {
			p.step()
		}
	}
	s.submitRequests()
}

// clusterChanged wakes the partitions whose mode may have changed. If an operator has resumed the
// cluster, the bucket may have lost anything, so every session starts over.
func (s *Shard) clusterChanged(now clusterState) {
	for e := s.parts.Front(); e != nil; e = e.Next() {
		p := e.Value.(*Part)
		if now.resumed != s.seen.resumed {
			p.endSession()
		}
		if p.mode != modeUpload || p.isSchedule() {
			p.wake()
		}
	}
	s.seen = now
}

// Busy reports whether the next call of Run has work to do.
func (s *Shard) Busy() bool {
	return s.runnable.Len() > 0 || s.parts.Len() > 0 &&
		(s.clusterState() != s.seen || !s.requests.rejected && s.maySubmit())
}
