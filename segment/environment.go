package segment

import (
	"log/slog"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datafolder"
)

// writerRetryNanos is how long a log rests after its segment failed.
const writerRetryNanos = 1e9

// environment is what every part of a store uses. A part is a struct with state and methods of its
// own, and with pointers to the parts below that it asks for something: none can reach up.
type environment struct {
	folder  *datafolder.Folder
	shard   core.ShardID
	ports   Ports
	options Options
	log     *slog.Logger

	wall   int64            // what is stored carries it; of the last Tick
	mono   int64            // as told by the last Flush or Tick
	steady core.SteadyClock // by which ages are told

	started  bool
	stopping bool
	full     bool  // the disk has no room: appends are refused
	room     int64 // what Stats.SegmentBytes is when the shard's part of the free space is used up
	salts    uint64
	stats    Stats

	sawDamage bool
}

// age is how old something is that carries the wall clock of its moment.
func (s *environment) age(wall int64) int64 { return s.steady.Age(wall, s.mono) }

// stamp is the time that something carries which is stored at a reading of the clocks.
func (s *environment) stamp(wall, mono int64) int64 {
	return s.steady.Stamp(wall, mono, s.folder.ClockAhead())
}

// random is a stream of numbers for salts, unknown to clients.
func (s *environment) random() uint64 {
	s.salts += 0x9e3779b97f4a7c15
	x := s.salts
	x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9
	x = (x ^ (x >> 27)) * 0x94d049bb133111eb
	return x ^ x>>31
}
