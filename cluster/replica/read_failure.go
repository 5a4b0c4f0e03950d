package replica

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// failedReads tracks the disk errors of one of a leader's readers, such as a follower's catch-up or an upload.
type failedReads struct {
	failing bool
	since   int64 // monotonic; the first error after the last successful read
}

// NoteExport records the result of an Export.
func (r *Replica) NoteExport(err error) {
	if r.replicated != nil {
		r.replicated.noteRead(&r.failedExports, err)
	}
}

// noteRead reports a disk error to the Owner.
func (l *Replicated) noteRead(reads *failedReads, err error) {
	switch r := l.replicator; {
	case err == nil:
		*reads = failedReads{}
	case errors.Is(err, segment.ErrReadFailed) && !l.removed:
		if !reads.failing {
			*reads = failedReads{failing: true, since: r.now}
		}
		r.ports.Owner.ReadsFailing(l.Slot, r.now-reads.since)
	}
}

// noteReadFor records the result of a read for a follower.
func (l *Replicated) noteReadFor(node core.NodeID, err error) {
	if l.removed {
		return
	}
	p := l.partition()
	if at := p.followerIndex(node); at >= 0 {
		l.noteRead(&p.followers[at].failedReads, err)
	}
}
