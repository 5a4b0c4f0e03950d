package shard

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A broker that is built with the tag pulsemq_shuffle keeps moving its partitions between shards, whatever their
// load. Tests with real brokers use it, such as tools/system/recovery. Releases don't have it.

const (
	// shuffleInterval is how often each shard asks for a move.
	shuffleInterval = int64(250 * time.Millisecond)
	// shuffleStayMin is how long a partition stays on a shard. Compaction and uploads start over after a move, and
	// need that time to finish.
	shuffleStayMin = int64(time.Second)
)

// shuffler moves a shard's partitions away. It prefers those that are in the middle of some work.
type shuffler struct {
	machine *Machine
	timer   port.Timer
	seen    map[core.PartitionID]sighting
	moving  bool
}

// sighting describes a partition when the shuffler last looked.
type sighting struct {
	since     int64 // monotonic; when it was first seen on this shard
	lastIndex core.Index
}

func (m *Machine) shuffleService() port.Service {
	if !shuffling {
		return port.Service{}
	}
	s := &shuffler{machine: m}
	return port.Service{Turn: port.Turn{port.Sends: s.schedule}}
}

func (s *shuffler) schedule() {
	if m := s.machine; !s.timer.Armed && !m.Stopping && m.Options.Shards > 1 {
		m.Wheel.Arm(&s.timer, s, m.Now+shuffleInterval)
	}
}

// Expire asks for the next move.
func (s *shuffler) Expire() {
	m, candidates := s.machine, s.candidates()
	if len(candidates) == 0 || s.moving || !m.HasView() {
		return
	}
	random := int(m.Now / int64(time.Microsecond))
	to := (int(m.Options.Shard) + 1 + random/len(candidates)%(m.Options.Shards-1)) % m.Options.Shards
	s.moving = true
	m.MovePartition(candidates[random%len(candidates)], core.ShardID(to), func(bool) { s.moving = false })
}

// candidates returns the partitions with an open transaction. If there are none, it returns those that have just been
// written to, or else all that can move.
func (s *shuffler) candidates() []core.PartitionID {
	m, before := s.machine, s.seen
	s.seen = map[core.PartitionID]sighting{}
	var inTransaction, written, idle []core.PartitionID
	for _, r := range sortedByID(m.replicas.byID) {
		if !r.canMove() {
			continue
		}
		id, index := r.applied.ID, r.applied.Log.LastIndex()
		last, known := before[id]
		if !known {
			last.since = m.Now
		}
		switch s.seen[id] = (sighting{last.since, index}); {
		case m.Now-last.since < shuffleStayMin:
		case r.serving != nil && r.serving.StableOffset() < r.serving.HighWatermark():
			inTransaction = append(inTransaction, id)
		case index != last.lastIndex:
			written = append(written, id)
		default:
			idle = append(idle, id)
		}
	}
	if len(inTransaction) > 0 {
		return inTransaction
	} else if len(written) > 0 {
		return written
	}
	return idle
}
