package segment

import "github.com/pulsemq/pulsemq/core"

// Flushing data from the journal to segments happens in the background, but it competes for the
// disk with the writes that producers are waiting for. Evenly loaded logs all need a flush at the
// same time, and a journal write queued after all those flushes would wait about 100 ms. Logs
// therefore take turns with their background writes, unless they fall too far behind.

const (
	// pacedMax is how many logs may do background writes at a time.
	pacedMax = 1

	// pacedFlushes is the backlog, in multiples of Options.FlushBytes, at which pacing stops.
	pacedFlushes = 4
)

// pacer queues the logs that wait for their turn to write.
type pacer struct {
	running int
	waiting core.Queue[*Log]
	urgent  bool // the journal or memory is running low, or the store is stopping
}

// canDelayWrite reports whether the log's pending writes are background writes that can be delayed.
func (l *Log) canDelayWrite(flushBytes int64) bool {
	return l.writing.bypassIndex <= l.sealed.Index && !l.chunks.last().direct &&
		l.dirtyBytes < min(pacedFlushes*flushBytes, logDirtyBytesMax/2)
}

func (p *pacer) hasSlot() bool { return p.urgent || p.running < pacedMax }

// admit reports whether a log may write now, and queues it otherwise.
func (p *pacer) admit(l *Log) bool {
	if p.hasSlot() {
		p.running++
		l.writing.paced = true
		return true
	}
	if !l.writing.queued {
		l.writing.queued = true
		p.waiting.Push(l)
	}
	return false
}

// done ends a log's turn, if it had one.
func (p *pacer) done(l *Log) {
	if l.writing.paced {
		l.writing.paced = false
		p.running--
	}
}

// next returns the log that has waited longest, if it may write now.
func (p *pacer) next() *Log {
	if p.waiting.Len() == 0 || !p.hasSlot() {
		return nil
	}
	l := p.waiting.Pop()
	l.writing.queued = false
	return l
}
