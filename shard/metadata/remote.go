package metadata

import (
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// overdueIntervals is by how many check intervals a check may be late before the last sighting of the
// cluster's snapshot expires. A process that was suspended knows nothing about the bucket.
const overdueIntervals = 2

// remoteControl decides whether this node may use the bucket, and on the controller it keeps the
// metadata there. It works in rounds, one at a time (remote_round.go). It does nothing at all until a
// topic is tiered. See ADR 24.
type remoteControl struct {
	service *Service
	shard   *port.Shard
	status  port.RemoteStatus // as last published

	// These are the metadata epoch, feature level and controller's term that run last saw. The term
	// is 0 unless this node is the controller.
	epoch uint64
	level core.Level
	term  core.Term

	// token is the last one that this node proposed in this term, or 0. previous is the one that it
	// owned at that time, which stays the newest until the proposal is committed.
	token, previous uint64
	stored          storedSnapshot
	ownership       ownership

	round    *round // nil between rounds
	timer    port.Timer
	checkAt  int64 // when the next round is due
	uploadAt int64 // the earliest time of the next upload
	backoff  time.Duration
	visible  bool  // the last check found the cluster's snapshot
	sightAt  int64 // since when every check has found it
	seenAt   int64 // when the last of those checks began
	recheck  bool  // an operator has asked for a check since the last round began

	handover uploadHandover

	resume *port.RequestTimeout // an operator's request that has no response yet
	purge  purge

	holdCheck holdCheck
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
		if r.level == 0 {
			r.ownership.readyEpoch, r.purge.newest = state.Epoch(), state.Remote().Uploaded
			r.status.ActiveSince = r.shard.Now
			if r.shard.Options.Remote.MayBeImage {
				r.status.UncontestedAt = r.shard.Now + r.sightingTime()
			}
		}
		r.level = state.FeatureLevel()
		r.adoptCopy()
	}
	if term != r.term {
		r.abandon(errNotController)
	}
	r.epoch, r.term = state.Epoch(), term
	if state.Tiering() || r.status.Tiering || state.ClusterID() != r.status.ClusterID {
		r.publish()
		if remote := state.Remote(); r.service.ready && state.Uploaded() && remote.Uploaded > r.purge.newest {
			r.purge.uploaded(r, r.service.cloneState(), remote.Uploaded)
		}
		r.schedule()
	}
}

// shareDefaults makes the controller's defaults for tiered topics cluster-wide, if the cluster was
// bootstrapped without them. If the proposal is lost, the next controller repeats it.
func (r *remoteControl) shareDefaults() {
	s := r.service
	if !s.state.Clustered() {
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
	r.purge.stopScan()
	r.respondToResume(why)
	r.shard.Wheel.Disarm(&r.timer)
	r.round, r.checkAt, r.uploadAt = nil, 0, 0
	r.handover.failingSince, r.handover.successor = 0, 0
	r.token, r.previous, r.stored = 0, 0, storedSnapshot{}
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
	if r.checkAt != 0 && r.checkAt <= r.shard.Now && r.idle() {
		r.checkAt = r.shard.Now + int64(r.shard.Options.Remote.CheckInterval)
	}
	at := r.checkAt
	if r.term != 0 && r.uploadNeeded() {
		at = min(at, r.uploadAt)
	}
	if r.mayOffer() {
		at = min(at, r.nextOfferAt())
	}
	if at > r.shard.Now && r.resume == nil && (!r.recheck || r.backoff > 0) {
		r.shard.Wheel.Arm(&r.timer, r, at)
		return
	}
	r.shard.Wheel.Disarm(&r.timer)
	r.checkAt = r.shard.Now + int64(r.shard.Options.Remote.CheckInterval)
	r.handover.checkedAt = r.shard.Now
	r.startRound()
}

// idle reports whether a periodic check can be skipped, because the node has not used the bucket since
// the last one, and nothing is wrong or due.
func (r *remoteControl) idle() bool {
	return r.shard.BucketUsable() && r.backoff == 0 && !r.shard.Ports.RemoteStatus.Used.Load() &&
		r.shard.Now < r.seenAt+int64(r.shard.Options.Remote.IdleCheckInterval) &&
		(r.term == 0 || !r.purge.busy(r.shard.Now))
}

// requestCheck starts a round that also downloads the newest snapshot, as part of a flush or a
// verification. The controller's status is pending until that round ends.
func (r *remoteControl) requestCheck() {
	if r.run(); r.service.ready && r.checking() {
		r.recheck, r.stored.checkedAt = true, r.shard.Now-int64(r.shard.Options.Remote.PurgeInterval)
		r.publish()
		r.schedule()
	}
}

// Expire starts the round that is due.
func (r *remoteControl) Expire() {
	r.run()
	r.schedule()
}

// uploadNeeded reports whether the controller owes the bucket a snapshot. A fenced cluster owes at most
// the one that tells the other cluster to fence itself.
func (r *remoteControl) uploadNeeded() bool {
	state := r.service.state
	if remote := state.Remote(); remote.Mode == cluster.RemoteFenced {
		return r.ownership.warnsOther && remote.Uploaded < remote.Newest().Epoch
	}
	return !state.Uploaded() || !r.ownsToken() || r.stored.key == ""
}

// ownsToken reports whether this node is still the controller, and the newest token is its own.
func (r *remoteControl) ownsToken() bool {
	newest := r.service.state.Remote().Newest().Token
	return r.term != 0 && r.term == r.service.controllerTerm() && newest != 0 &&
		(newest == r.token || newest == r.previous)
}

// sight records that the bucket had the cluster's current snapshot at the given time.
func (r *remoteControl) sight(at int64) {
	if !r.visible || at >= r.status.SeenUntil {
		r.visible, r.sightAt = true, at
	}
	r.seenAt, r.status.SeenUntil = at, at+r.sightingTime()
	r.publish()
}

// sightingTime returns how long a sighting counts. Every node that works checks the bucket within it.
func (r *remoteControl) sightingTime() int64 {
	o := &r.shard.Options.Remote
	return int64(o.IdleCheckInterval + overdueIntervals*o.CheckInterval)
}

// seenRecently reports whether the last sighting is as new as that of a node that uses the bucket.
func (r *remoteControl) seenRecently() bool {
	return r.visible && r.shard.Now < r.seenAt+(1+overdueIntervals)*int64(r.shard.Options.Remote.CheckInterval)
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
		r.checkAt, s.ActiveSince = 0, r.shard.Now
		r.purge.reset()
		r.logMode(remote.Mode)
	}
	unchecked := r.stored.key == "" || r.recheck || r.round != nil && r.round.recheck
	pending := state.Tiering() && (!state.Uploaded() || r.term != 0 && remote.Mode == cluster.RemoteActive && unchecked)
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
		published.Foreign, published.FenceReason = nil, "" // until then, they may be those of a newer controller
	}
	r.shard.Ports.RemoteStatus.Publish(&published)
}

func (r *remoteControl) logMode(mode cluster.RemoteMode) {
	switch log := r.shard.Ports.Log; mode {
	case cluster.RemoteActive:
		log.Info("tiered storage is active")
	case cluster.RemoteFenced:
		log.Error("tiered storage is fenced, because another cluster may need the same objects; pulsectl remote resume shows the next steps",
			"reason", r.status.FenceReason, "keys", r.status.Foreign)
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
	r.handOverIfFailing()
}
