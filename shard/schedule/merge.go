package schedule

import (
	"time"

	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

const (
	// All runs are merged when the log is garbageFactor times what they hold and that many
	// segments. So a message for next year moves to the log's end, and what lay around it can go.
	garbageFactor = 4
	// garbageWait lets the segments go that the last such merge has freed.
	garbageWait = int64(30 * time.Second)

	// Cancelled messages are removed after purgeWait and as long as it takes to write the others at
	// purgeBytesPerSecond: a single cancel is not worth rewriting gigabytes at once.
	purgeWait           = int64(10 * time.Second)
	purgeBytesPerSecond = 64 << 10
)

// merge moves the messages of several runs into a new one, without those that wait no more. Each
// block moves by a frame of its own, so a merge that a crash ends leaves nothing to undo.
type merge struct {
	cursors
	into   int64 // the run
	block  blockBuilder
	purges int // how many cancels have no messages left when it ends
	// outer waits for this one, which has runs that are newer than it: else they would pile up and
	// stop producers while gigabytes are merged.
	outer *merge
}

// advance moves at most one block, and says whether that was the last.
func (m *merge) advance() (done bool) {
	m.follow(nil)
	for range stepMessagesMax {
		c, known := m.first(state.End)
		if !known {
			return false
		}
		if done = c == nil; done || m.block.Bytes >= m.blockBytes() {
			m.addBlock(m.into, &m.block)
			m.consume()
			m.block.reset()
			break
		}
		if m.waits(c.head) {
			m.block.add(c.head)
		}
		c.pop()
	}
	m.wake()
	return done
}

// merger chooses what to merge.
type merger struct {
	*writer
	flusher *flusher
	current *merge // nil: none is under way

	lastAt       int64 // when the last one ended
	cancelsSince int64
}

func (m *merger) run() {
	if m.table.Cancels.Len() == 0 {
		m.cancelsSince = m.Shard.Now
	}
	if m.flusher.into == 0 { // else its run is not whole
		if m.current == nil {
			m.considerAll()
		}
		m.considerTiers()
	}
	if m.current == nil || !m.current.advance() {
		return
	}
	if m.current.purges > 0 {
		m.change.ops.Forget(m.current.purges)
		m.cancelsSince = m.Shard.Now
	}
	m.current, m.lastAt = m.current.outer, m.Shard.Now
}

// considerAll merges all runs when cancels or garbage ask for it.
func (m *merger) considerAll() {
	t, now := m.table, m.Shard.Now
	_, bytes := t.InRuns()
	purge := t.Cancels.Bytes >= cancelBytesMax/2 ||
		now-m.cancelsSince >= purgeWait+bytes/purgeBytesPerSecond*int64(time.Second)
	garbage := bytes > 0 && now-m.lastAt >= garbageWait &&
		m.Log.SizeBytes() >= garbageFactor*(bytes+replayMemtables*m.Shard.Options.ScheduleBytes)
	if !purge && !garbage && len(t.Runs) < runsMax {
		return
	}
	switch purges := t.Cancels.Below(t.Sorted.Floor()); {
	case !purge || purges > t.Cancels.Len()/2:
		m.begin(t.Runs, purges)
	case m.flusher.in.next > t.Sorted.Floor(): // most cancels concern the memtable still
		m.flusher.begin()
	}
}

// considerTiers merges the runs of about one size when there are mergeWidth of them.
func (m *merger) considerTiers() {
	if len(m.table.Runs) < mergeWidth {
		return
	}
	var room [runsMax]*state.Run
	for from, to := int64(0), 2*m.Shard.Options.ScheduleBytes; from < waitingBytesMax; {
		tier := room[:0]
		for _, r := range m.table.Runs {
			if r.Bytes >= from && r.Bytes < to && (m.current == nil || r.ID > m.current.into) {
				tier = append(tier, r)
			}
		}
		if len(tier) >= mergeWidth {
			m.begin(tier, 0)
			return
		}
		from, to = to, to*mergeWidth
	}
}

func (m *merger) begin(runs []*state.Run, purges int) {
	m.current = &merge{cursors: cursors{writer: m.writer, after: state.Start}, into: m.newRun(),
		purges: purges, outer: m.current}
	m.current.follow(runs)
}
