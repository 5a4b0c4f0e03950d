package segment

import "github.com/pulsemq/pulsemq/core"

// WrittenOffset returns the offset below which everything is written to the journal or a segment.
func (l *Log) WrittenOffset() core.Offset { return l.written }

// Generation returns the generation of the next frame.
func (l *Log) Generation() core.Generation { return l.generation }

// Clean reports whether the shard's last shutdown was clean. After Start it always returns true.
func (s *Store) Clean() bool { return s.replay == nil || s.replay.Clean }
