package shard

import (
	"cmp"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// The pause between two rounds of attempts doubles from reopenDelayMin to reopenDelayMax.
const (
	reopenDelayMin = int64(time.Second)
	reopenDelayMax = int64(8 * time.Second)
)

// unopenedReplica is a replica whose log could not be opened. It is reopened or replaced, whichever succeeds first.
type unopenedReplica struct {
	replica   *localReplica
	log       *segment.UnopenedLog
	busy      bool  // an attempt to reopen or to replace it has its files
	replaceAt int64 // monotonic; no replacement starts before then
}

// reopener retries the replicas that a disk error kept from opening (ADR 6). A round tries each of them once. It
// recovers one at a time, so a shard uses one worker and the memory for one log, however many have failed.
type reopener struct {
	machine *Machine
	waiting core.Queue[*unopenedReplica] // has each replica at most once
	left    int                          // how many of them the current round has yet to try
	delay   int64
	timer   port.Timer
}

// add schedules whatever could overcome the replica's latest failure.
func (o *reopener) add(u *unopenedReplica) {
	u.replica.applied.Unavailable = u.log.Err
	if u.log.Temporary() {
		o.waiting.Push(u)
	}
	u.awaitReplacement()
}

// scheduleRound starts the pause before the next round, if one is needed.
func (o *reopener) scheduleRound() {
	if m := o.machine; o.waiting.Len() > 0 && !m.Stopping {
		o.delay = min(max(2*o.delay, reopenDelayMin), reopenDelayMax)
		m.Wheel.Arm(&o.timer, o, m.Now+o.delay)
	}
}

// Expire starts a round.
func (o *reopener) Expire() {
	o.left = o.waiting.Len()
	o.tryNext()
}

// tryNext starts the round's next attempt, or ends the round.
func (o *reopener) tryNext() {
	for o.left > 0 && o.machine.Store.CanReopen() {
		o.left--
		switch u := o.waiting.Pop(); {
		case u.replica.removed:
		case u.busy:
			o.waiting.Push(u)
		default:
			o.try(u)
			return
		}
	}
	o.scheduleRound()
}

// try recovers a replica's log on a worker.
func (o *reopener) try(u *unopenedReplica) {
	m, r := o.machine, u.replica
	// Excerpt reads and changes its replica, so the worker gets one of its own.
	private := &localReplica{applied: new(partitionState)}
	private.applied.init(m, r.applied.ID, r.applied.Topic, r.applied.Number)
	u.busy = true
	m.Store.Reopen(u.log, private.Excerpt, func(recovered *segment.RecoveredLog) {
		switch {
		case r.removed:
			o.tryNext()
		case recovered == nil:
			o.failed(u)
		default:
			r.receivedTransaction = private.receivedTransaction
			o.replay(u, recovered)
		}
	})
}

// failed ends an attempt. Startup has logged the first error, so only one that ends the retries is logged.
func (o *reopener) failed(u *unopenedReplica) {
	if p := u.replica.applied; !u.log.Temporary() {
		o.machine.Ports.Log.Error("a partition is unavailable, because it cannot be opened", "error", p.openError(u.log.Err))
	}
	u.busy = false
	o.add(u)
	o.tryNext()
}

// replay rebuilds the replica's state in time slices, and then gives the log to the store.
func (o *reopener) replay(u *unopenedReplica, recovered *segment.RecoveredLog) {
	m, r := o.machine, u.replica
	owner := r.newLogOwner()
	restoreErr := recovered.Restore(owner)
	m.RunInSlices(func() (more bool) {
		switch err := cmp.Or(restoreErr, r.applied.replayErr); {
		case r.removed || m.Stopping:
			o.tryNext()
		case err != nil:
			u.log.Err, u.log.Corrupt = err, nil
			o.failed(u)
		case recovered.ReplayNext():
			return true
		default:
			m.Store.Adopt(recovered, func(log *segment.Log) { r.reopened(log, owner) })
			o.tryNext()
		}
		return false
	})
}

// reopened does what startup does for a replica that it could open.
func (r *localReplica) reopened(log *segment.Log, owner segment.LogOwner) {
	s, m, p := r.replicas, r.machine(), r.applied
	if r.removed {
		m.Store.DropLog(log, nil)
		return
	}
	m.Ports.Log.Info("opened a partition that could not be opened at startup",
		"topic", p.Topic.Name, "partition", int(p.Number))
	p.Unavailable = nil
	s.unopened = slices.DeleteFunc(s.unopened, func(id core.PartitionID) bool { return id == p.ID })
	m.Store.SetOptions(log, r.logOptions()) // the topic may have been altered since startup
	p.recovered(log)
	r.begin(log, owner)
	r.trackMemory()
	if m.clustered() {
		s.replicator.AwaitReplacement(p.ID, nil)
		r.resigned = false
		r.assignLeader(r.assignment)
	}
}
