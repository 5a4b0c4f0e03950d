package peer

import (
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// This file connects the failure detector to the control links and the shards.

func (r *Router) startDetector() {
	r.detector = link.NewDetector(r.options.Node, r.options.Timing, &r.activity)
	r.detector.OnFalseAlarm = func(node core.NodeID, silence, timeout time.Duration) {
		r.options.Mail.Members.Failures.FalseAlarms.Add(1)
		r.log.Info("another node was silent for a moment, so this node waits longer for it", "peer", int(node),
			"silence", silence.Round(time.Millisecond).String(), "timeout", timeout.Round(time.Millisecond).String())
	}
	r.Peers.Self.OnBeat = func(s *link.Session, beat *link.Beat) {
		if r.detects() && r.isMember(s.Peer()) {
			r.detector.Receive(s.Peer().Node, beat, r.options.Clock.Monotonic())
			r.publishVerdict()
		}
	}
}

// watchMembers tells the detector about new control connections with members. A node that joins, or replaces
// a lost data directory, connects first and becomes a member later.
func (r *Router) watchMembers() {
	for _, s := range r.open {
		if !s.Watched() && r.isMember(s.Peer()) {
			r.activity.Watch(s)
			r.detector.Connected(s.Peer().Node)
			r.publishVerdict()
		}
	}
}

// detects reports whether this node exchanges beats.
func (r *Router) detects() bool {
	self := &r.Peers.Self.Hello
	return r.options.Timing.Detects() && r.isMember(self) && !self.Recovering
}

// Beat runs the failure detector and sends the beats. Call it every core.FailureTiming.BeatInterval.
func (r *Router) Beat() {
	failures := &r.options.Mail.Members.Failures
	if !r.detects() {
		failures.Timeout.Store(int64(core.FailureTimeoutMax))
		return
	}
	now := r.options.Clock.Monotonic()
	r.detector.Tick(now)
	failures.Timeout.Store(int64(r.detector.LongestTimeout(now)))
	unsteady, first := r.detector.Unsteady(now)
	failures.Unsteady.Store(int64(unsteady))
	failures.UnsteadyNode.Store(int64(first))
	// The shards learn first, because the beats may make another node ask for this node's vote.
	changed := r.publishVerdict()
	r.beats++
	for _, l := range r.links {
		// Two nodes have two control connections. The beats alternate between them, so that a lost
		// packet holds up only half of them.
		dialed, accepted := l.Session(), r.acceptedFrom(l.Node)
		if dialed != nil && (changed || accepted == nil || r.beats%2 == 0) {
			r.sendBeat(dialed, now)
		}
		if accepted != nil && (changed || dialed == nil || r.beats%2 == 1) {
			r.sendBeat(accepted, now)
		}
	}
}

func (r *Router) sendBeat(s *link.Session, now int64) {
	beat := r.detector.Beat(s.Peer().Node, now)
	s.SendBeat(&beat)
}

// acceptedFrom returns the control connection that a node has dialed, or nil.
func (r *Router) acceptedFrom(node core.NodeID) *link.Session {
	for _, s := range r.open {
		if !s.Dialed() && s.Peer().Node == node {
			return s
		}
	}
	return nil
}

// publishVerdict wakes the shards if the verdict has changed, and reports whether it has.
func (r *Router) publishVerdict() bool {
	verdict := r.detector.Verdict()
	if verdict == r.published {
		return false
	}
	r.published = verdict
	r.options.Mail.Members.Failures.SetVerdict(verdict)
	for i := range r.shards {
		r.shards[i].Waker.Kick()
	}
	return true
}
