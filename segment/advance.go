package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// advance moves the log's written and durable offsets forward, and notifies the owner if either
// moved. The written offset moves past a frame (a log entry) only once that frame and all earlier
// ones are written. The same rule applies to the durable offset (the prefix rule; see Log).
func (s *logLists) advance(l *Log) {
	r := &l.pending
	moved := false
	for r.count > 0 {
		f := &r.frames[r.head]
		if f.flags&frameDurable == 0 {
			break
		}
		l.durableIndex, l.durable = r.first, f.next
		l.unsynced -= int64(f.bytes)
		if l.writtenIndex < l.durableIndex {
			l.writtenIndex, l.written = l.durableIndex, f.next
		}
		if l.opening != 0 && r.first >= l.opening && l.replica == nil {
			l.opening = 0
			s.kick(l) // frames held back by the term's first frame can now be written
		}
		r.pop()
		s.markLater(l)
		moved = true
	}
	for r.written < r.count {
		f := &r.frames[(r.head+r.written)&(len(r.frames)-1)]
		if f.flags&frameWritten == 0 || f.flags&frameOpening != 0 {
			break
		}
		r.written++
		l.writtenIndex, l.written = r.first+core.Index(r.written-1), f.next
		moved = true
	}
	l.unsyncedSince = 0
	if r.count > 0 {
		l.unsyncedSince = r.frames[r.head].at
	}
	if moved {
		s.times.storedAt = s.mono
	}
	if moved && l.applier != nil {
		if l.replica != nil && l.replica.trustAt != 0 {
			s.persistTrust(l)
		}
		s.apply(l)
	}
	if moved && len(l.trims) > 0 {
		s.applyTrims(l)
	}
	if moved && l.state != logDropped {
		l.owner.Advanced(l)
	}
}
