package schedule

import (
	"time"

	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

const (
	// All runs are merged when the log grows to garbageFactor times the data it needs, which is the
	// runs plus the most that recovery may replay. The merge rewrites long-lived messages, such as
	// one due next year, at the end of the log, so that the older part of the log can be trimmed.
	garbageFactor = 4
	// garbageWait allows time to delete the segments freed by the previous merge. It is also the pause
	// after a failed check.
	garbageWait = int64(30 * time.Second)

	// Canceled messages are removed after purgeWait plus the time it would take to rewrite the runs
	// at purgeBytesPerSecond. A single cancellation does not justify rewriting gigabytes
	// immediately.
	purgeWait           = int64(10 * time.Second)
	purgeBytesPerSecond = 64 << 10
)

// merge moves the messages of several runs into a new run, dropping released and canceled ones.
// Each block moves in its own frame, so a merge interrupted by a crash leaves nothing to undo.
type merge struct {
	cursors
	into   int64 // ID of the new run
	block  blockBuilder
	purges int // cancellations that can be forgotten when the merge ends
	// dropped counts the messages that were left out of the block, because they are no longer pending.
	dropped int64
	retryAt int64 // monotonic; set after a failed check
	// outer is an earlier merge that is suspended while this one merges newer runs. Without such
	// interruptions, new runs would pile up and block producers during a merge of gigabytes.
	outer *merge
}

// advance moves at most one block, and reports whether the merge is complete.
func (m *merge) advance() (done bool) {
	if m.Shard.Now < m.retryAt {
		return false
	}
	m.refresh(nil)
	slice := m.Shard.BeginSlice(port.BackgroundSlice)
	for n := 1; n <= stepMessagesMax && (n%messagesPerTimeCheck != 0 || !slice.Over()); n++ {
		c, known := m.first(state.End)
		if !known {
			return false
		}
		if done = c == nil; done || m.block.Bytes >= m.blockBytes() || !m.block.fits(&c.head) {
			done = m.moveBlock() && done
			break
		}
		if m.isPending(c.head) {
			m.block.add(c.head)
		} else {
			m.dropped++
		}
		c.pop()
	}
	m.wake()
	return done
}

// moveBlock adds the block to the new run and removes its messages from the others, if it passes the check.
func (m *merge) moveBlock() (moved bool) {
	if moved = m.accountsForRuns(); moved {
		m.addBlock(m.into, &m.block)
		m.consume()
	} else {
		m.rejectBlock()
	}
	m.block.reset()
	m.resetCounts()
	return moved
}

// merger chooses what to merge.
type merger struct {
	*writer
	flusher *flusher
	current *merge // nil if no merge is in progress

	lastAt       int64 // when the last merge ended
	cancelsSince int64
}

func (m *merger) run() {
	if m.table.Cancels.Len() == 0 {
		m.cancelsSince = m.Shard.Now
	}
	if m.flusher.into == 0 { // during a flush, its run is incomplete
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

// considerAll merges all runs if cancellations, garbage or the run count call for it.
func (m *merger) considerAll() {
	t, now := m.table, m.Shard.Now
	_, bytes := t.InRuns()
	purge := t.Cancels.Bytes >= cancelBytesMax/2 ||
		now-m.cancelsSince >= purgeWait+bytes/purgeBytesPerSecond*int64(time.Second)
	garbage := bytes > 0 && now-m.lastAt >= garbageWait &&
		m.Replica.SizeBytes() >= garbageFactor*(bytes+replayMemtables*m.Shard.Options.ScheduleBytes)
	if !purge && !garbage && len(t.Runs) < runsMax {
		return
	}
	switch purges := t.Cancels.Below(t.Sorted.Floor()); {
	case !purge || purges > t.Cancels.Len()/2:
		m.begin(t.Runs, purges)
	case m.flusher.in.next > t.Sorted.Floor(): // most cancellations still affect the memtable
		m.flusher.begin()
	}
}

// considerTiers merges runs of similar size when there are mergeWidth of them.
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
	m.current.refresh(runs)
}
