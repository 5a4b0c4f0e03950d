package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// CreateLog creates the log of a new partition. Its files appear with the first write. Only a
// replicated log may reuse the ID of a dropped log, and none of the old data reappears.
func (s *Store) CreateLog(id LogIdentity, o LogOptions, owner LogOwner) *Log {
	core.Assert(s.logs.byID[id.Partition] == nil, "a partition has one log")
	if o.Replicated && (s.unopened[id.Partition] ||
		s.replay != nil && s.replay.Partitions[id.Partition] != nil) {
		delete(s.unopened, id.Partition)
		s.DropLog(&Log{id: id, replica: &logReplica{predecessor: s.removing[id.Partition]}}, nil)
	}
	l := s.newLog(id, o, owner)
	l.generation, l.generationStart = 1, 1
	l.nextSegment = 1
	if l.replica != nil {
		l.replica.predecessor = s.removing[id.Partition]
	}
	s.reopened(l)
	return l
}

func (s *Store) newLog(id LogIdentity, o LogOptions, owner LogOwner) *Log {
	l := &Log{id: id, options: o.withDefaults(), owner: owner, tail: logTail{size: tailBytesMin}}
	l.usedAt = s.mono
	if o.Replicated {
		replicaOwner, ok := owner.(ReplicaOwner)
		core.Assert(ok, "the owner of a replicated log is a ReplicaOwner")
		l.replica, l.following = &logReplica{owner: replicaOwner}, true
		l.applier = &l.replica.logApplier
	} else if o.ReplayDurable {
		l.applier = new(logApplier)
	}
	s.logs.byID[id.Partition] = l
	s.scrubber.add(id.Partition)
	return l
}

// SetOptions changes a log's settings. Raising the durability level also fsyncs the pending frames,
// because a frame can be acked as durable only when all earlier frames are durable.
func (s *Store) SetOptions(l *Log, o LogOptions) {
	raised := o.Durability > l.options.Durability
	o.Replicated = l.options.Replicated
	l.options = o.withDefaults()
	l.retention.expiry, l.retention.at = expiryPoint{}, 0
	s.logs.unsyncedCheckAt = 0 // flush.ms may be shorter now
	if g := l.active(); g != nil {
		g.rollAt = 0
		s.logs.visitSoon(l) // the new settings may require removing data from an idle log
	}
	if raised {
		s.logs.requestSyncAll(l)
	}
}
