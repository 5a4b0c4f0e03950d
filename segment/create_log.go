package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// CreateLog makes the log of a new partition. Its files appear with the first write. Only a
// replicated one may have the id of a log that was dropped; nothing of that comes back.
func (s *Store) CreateLog(id LogIdentity, o LogOptions, owner LogOwner) *Log {
	core.Assert(s.logs.byID[id.Partition] == nil, "a partition has one log")
	if o.Replicated && (s.unopened[id.Partition] ||
		s.replay != nil && s.replay.Partitions[id.Partition] != nil) {
		delete(s.unopened, id.Partition)
		s.DropLog(&Log{id: id, replica: &logReplica{before: s.leaving[id.Partition]}}, nil)
	}
	l := s.newLog(id, o, owner)
	l.generation, l.generationStart = 1, 1
	l.nextSegment = 1
	if l.replica != nil {
		l.replica.before = s.leaving[id.Partition]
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
		l.replica, l.follows = &logReplica{owner: replicaOwner}, true
	}
	s.logs.byID[id.Partition] = l
	s.scrubber.add(id.Partition)
	return l
}

// SetOptions changes a log's settings. Raising the durability first syncs what
// is at risk: by the prefix rule no later frame is acked as durable before.
func (s *Store) SetOptions(l *Log, o LogOptions) {
	raised := o.Durability > l.options.Durability
	o.Replicated = l.options.Replicated
	l.options = o.withDefaults()
	l.retention.aged, l.retention.at = agePoint{}, 0
	if g := l.active(); g != nil {
		g.rollAt = 0
		s.logs.activate(l) // the new settings may want something removed of a log at rest
	}
	if raised {
		s.logs.requestSyncAll(l)
	}
}
