package shard

import (
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file covers how a replica becomes leader, steps down and is removed.

// assignLeader applies the leader and voters that the metadata names.
func (r *localReplica) assignLeader(a replica.LeaderAssignment) {
	if a.Epoch != r.assignment.Epoch {
		r.resigned, r.epochEstablished = false, false
		if a.Leader == r.machine().Options.Rules.Node {
			r.expectToServe()
		}
	}
	if r.isAssignedLeader() && a.Leader != r.assignment.Leader {
		r.replicas.deposedAt = r.machine().metadataEpoch
	}
	r.assignment = a
	if r.log == nil {
		r.resigned = r.isAssignedLeader()
	} else {
		r.replicas.replicator.ApplyLeaderAssignment(r.log.Slot, a)
	}
	r.scheduleAdvance()
	r.watch()
}

// advanceQueued advances the queued replicas for one time slice. In a failover, thousands of them may
// have to copy their state.
func (s *replicas) advanceQueued() {
	if s.toAdvance.Len() == 0 {
		return
	}
	for slice := s.machine.BeginSlice(port.BackgroundSlice); s.toAdvance.Len() > 0; {
		r := s.toAdvance.Pop()
		r.advanceQueued = false
		before := r.serving
		if r.advance(); r.serving != before && slice.Over() {
			return
		}
	}
}

// advance resumes the work that waited for the replica to serve or to learn the new leader.
func (r *localReplica) advance() {
	switch {
	case r.serving != nil || r.log == nil || r.machine().Stopping:
	case r.awaitsWholeState():
		r.handOverLostState()
	case r.log.MayServe():
		r.serve()
	}
	if !r.paused() {
		r.replicas.held.changed = true
		r.release(&r.parked, func(*parkedRequest) bool { return true })
	}
}

// serve starts serving requests as the leader.
func (r *localReplica) serve() {
	r.stopFollowerReads()
	m := r.machine()
	r.startServing(r.log.Replica(), nil, nil).local = r
	r.servedEpoch = r.serving.LeaderEpoch()
	m.counts.Elections++
	if !r.log.LossesWereCompared() { // otherwise it would return the leadership to a replica that lacks more
		r.transferIfCorrupt()
	}
	r.corruptTransferAt = m.Now + int64(replica.CorruptionReportDelay)
}

// stepDown ends an epoch that this node has led.
func (r *localReplica) stepDown() {
	r.log.Resign()
	r.endScrubs(func(*followerScrub) bool { return true })
	r.transfer, r.confirmRound = leaderTransfer{}, 0
	if p := r.serving; p != nil {
		// Don't fail the unacknowledged batches with NOT_LEADER, which tells the client that
		// nothing was stored. Other replicas may still commit them.
		p.acker.failAcks(port.ErrDeposed)
		r.handOverQueues()
		r.stopServing(r.notLeader())
	}
	r.release(&r.confirming, func(*parkedRequest) bool { return true })
	r.scheduleAdvance()
}

// leave removes a replica of a partition that still exists. Its segments with bad sectors are quarantined.
func (r *localReplica) leave() {
	if log := r.applied.Log; log != nil {
		r.machine().Store.KeepUnreadable(log)
	}
	r.remove()
}

// remove deletes the replica with its files.
func (r *localReplica) remove() {
	s := r.replicas
	r.removed, r.transfer = true, leaderTransfer{}
	r.stopFollowerReads()
	r.endScrubs(func(*followerScrub) bool { return true })
	s.forget(r.applied.ID)
	s.machine.TrackMemory()
	if log := r.log; log != nil {
		log.Remove()
		s.bySlot[log.Slot], r.log = nil, nil
	}
	if log := r.applied.Log; log != nil {
		s.dropping++
		s.machine.Store.DropLog(log, func() {
			s.dropping--
			s.machine.TrackMemory()
		})
	}
	if s.machine.clustered() {
		s.replicator.AwaitReplacement(r.applied.ID, nil)
		r.scheduleAdvance()
	}
}
