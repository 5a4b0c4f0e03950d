package metadata

import (
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// sightingIntervals is for how many check intervals a sighting of the cluster's snapshot counts. It
// has to expire, because a process that was suspended knows nothing about the bucket.
const sightingIntervals = 3

// remoteControl decides whether this node may use the bucket, and on the controller it keeps the
// metadata there. It works in rounds, one at a time (remote_round.go). It does nothing at all until a
// topic is tiered. See ADR 85.
type remoteControl struct {
	service *Service
	shard   *port.Shard
	status  port.RemoteStatus // as last published

	// These are the metadata epoch, feature level and controller's term that run last saw. The term
	// is 0 unless this node is the controller.
	epoch uint64
	level core.Level
	term  core.Term

	token     uint64 // the last one that this node proposed in this term, or 0
	claimedAt int64  // when that token was committed

	round    *round // nil between rounds
	timer    port.Timer
	checkAt  int64 // when the next round is due
	uploadAt int64 // the earliest time of the next upload
	backoff  time.Duration
	visible  bool  // the last check found the cluster's snapshot
	sightAt  int64 // since when every check has found it

	resume *port.RequestTimeout // an operator's request that has no response yet
	purge  purge
}

// run reacts to changes of the metadata and of the controller.
func (r *remoteControl) run() {
	state, term := r.service.state, r.service.controllerTerm()
	if r.epoch == state.Epoch() && r.term == term && r.service.ready == (r.level != 0) {
		return
	}
	if r.service.ready {
		if term != 0 && (term != r.term || state.FeatureLevel() != r.level) {
			r.shareDefaults()
		}
		r.level = state.FeatureLevel()
	}
	if term != r.term {
		r.abandon(errNotController)
	}
	r.epoch, r.term = state.Epoch(), term
	if state.Tiering() || r.status.Tiering || state.ClusterID() != r.status.ClusterID {
		r.publish()
		r.schedule()
	}
}

// shareDefaults makes the controller's defaults for tiered topics cluster-wide, if the cluster was
// bootstrapped without them. If the proposal is lost, the next controller repeats it.
func (r *remoteControl) shareDefaults() {
	s := r.service
	if !s.state.Clustered() || s.state.FeatureLevel() < core.LevelTiering {
		return
	}
	if command := s.state.PlanMissingDefaults(r.shard.Options.Metadata.Defaults); command != nil {
		_ = s.decider.propose(&change{service: s, command: command, responded: true})
	}
}

// abandon ends the current round and forgets what this node did as the controller.
func (r *remoteControl) abandon(why *proto.Error) {
	if r.round != nil {
		r.round.cancel()
	}
	r.purge.reset()
	r.respondToResume(why)
	r.shard.Wheel.Disarm(&r.timer)
	r.round, r.token, r.checkAt, r.uploadAt = nil, 0, 0, 0
}

// checking reports whether this node has a reason to use the bucket. Until the first upload, only the
// controller does.
func (r *remoteControl) checking() bool {
	state := r.service.state
	return state.Tiering() && (r.term != 0 || state.Remote().Mode != cluster.RemoteUnused)
}

// schedule arms the timer for the next round.
func (r *remoteControl) schedule() {
	if r.round != nil {
		return
	}
	if !r.service.ready || r.shard.Stopping || !r.checking() {
		r.shard.Wheel.Disarm(&r.timer)
		return
	}
	at := r.checkAt
	if r.term != 0 && r.uploadNeeded() {
		at = min(at, r.uploadAt)
	}
	if at > r.shard.Now && r.resume == nil {
		r.shard.Wheel.Arm(&r.timer, r, at)
		return
	}
	r.shard.Wheel.Disarm(&r.timer)
	r.checkAt = r.shard.Now + int64(r.shard.Options.Remote.CheckInterval)
	r.startRound()
}

// Expire starts the round that is due.
func (r *remoteControl) Expire() {
	r.run()
	r.schedule()
}

// uploadNeeded reports whether the controller owes the bucket a snapshot. A fenced cluster owes only
// the one that tells the other cluster to fence itself.
func (r *remoteControl) uploadNeeded() bool {
	state := r.service.state
	if remote := state.Remote(); remote.Mode == cluster.RemoteFenced {
		return remote.Uploaded < remote.Newest().Epoch
	}
	return !state.Uploaded() || !r.ownsToken()
}

// ownsToken reports whether this node is still the controller, and the newest token is its own.
func (r *remoteControl) ownsToken() bool {
	return r.term != 0 && r.term == r.service.controllerTerm() && r.token != 0 &&
		r.token == r.service.state.Remote().Newest().Token
}

// sight records that the bucket had the cluster's current snapshot at the given time.
func (r *remoteControl) sight(at int64) {
	if !r.visible || at >= r.status.SeenUntil {
		r.visible, r.sightAt = true, at
	}
	r.status.SeenUntil = at + sightingIntervals*int64(r.shard.Options.Remote.CheckInterval)
	r.publish()
}

// loseSight stops this node's uploads, deletions and offloading until the next sighting.
func (r *remoteControl) loseSight() {
	r.visible, r.status.SeenUntil = false, 0
	r.publish()
}

// publish brings the status up to date with the metadata, and shows it to the node's threads.
func (r *remoteControl) publish() {
	state, s := r.service.state, &r.status
	remote := state.Remote()
	if remote.Mode != s.Mode || remote.Resumed != s.Resumed {
		r.checkAt = 0
		r.logMode(remote.Mode)
	}
	pending := state.Tiering() && !state.Uploaded()
	if pending && (!s.Pending || remote.Uploaded != s.Uploaded) {
		s.PendingSince = r.shard.Now
	}
	s.Remote, s.Pending, s.Controller = remote, pending, r.term != 0
	s.ClusterID, s.Tiering = state.ClusterID(), state.Tiering()
	if !r.checking() {
		s.Problem = ""
	}
	published := *s
	if s.Mode != cluster.RemoteFenced {
		published.Foreign = nil // until then, they may be those of a newer controller
	}
	r.shard.Ports.RemoteStatus.Publish(&published)
}

func (r *remoteControl) logMode(mode cluster.RemoteMode) {
	switch log := r.shard.Ports.Log; mode {
	case cluster.RemoteActive:
		log.Info("tiered storage is active")
	case cluster.RemoteFenced:
		log.Error("tiered storage is fenced, because another cluster with the same ID has written to the bucket; stop the other cluster, then run pulsectl remote resume",
			"keys", r.status.Foreign)
	}
}

// setProblem records the outcome of a round, and logs when the bucket fails or recovers.
func (r *remoteControl) setProblem(problem string) {
	switch before := r.status.Problem; {
	case problem != "" && before == "":
		r.shard.Ports.Log.Warn("the bucket is unavailable", "error", problem)
	case problem == "" && before != "":
		r.shard.Ports.Log.Info("the bucket is available again")
	}
	r.status.Problem = problem
}
