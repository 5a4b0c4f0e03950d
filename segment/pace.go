package segment

import "github.com/pulsemq/pulsemq/core"

// What the journal holds goes to its segment while acknowledgements wait for the same disk. Logs
// that are filled evenly are all due at once, and a journal group behind all their writes would
// wait for a tenth of a second. So writes that nobody waits for take turns, until they fall behind.

const (
	// pacedMax is how many logs do such writes at a time.
	pacedMax = 1

	// pacedFlushes is by how many times Options.FlushBytes a log may fall behind for that.
	pacedFlushes = 4
)

// pacer has the logs that wait for their turn to write.
type pacer struct {
	running int
	waiting core.Queue[*Log]
	hurry   bool // journal or memory run short, or the store stops
}

// mayWait says that nobody waits for what the log has to write.
func (l *Log) mayWait(flushBytes int64) bool {
	return l.writing.bypassIndex <= l.sealed.Index && !l.chunks.last().direct &&
		l.dirtyBytes < min(pacedFlushes*flushBytes, logDirtyBytesMax/2)
}

func (p *pacer) open() bool { return p.hurry || p.running < pacedMax }

// admit says whether it is a log's turn, and else has it wait.
func (p *pacer) admit(l *Log) bool {
	if p.open() {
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

// next is the log that has waited longest, if it may write now.
func (p *pacer) next() *Log {
	if p.waiting.Len() == 0 || !p.open() {
		return nil
	}
	l := p.waiting.Pop()
	l.writing.queued = false
	return l
}
