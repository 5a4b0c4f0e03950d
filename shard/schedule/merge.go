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

// merger moves the messages of several runs into a new one, without those that wait no more. Each
// block moves by a frame of its own, so a merge that a crash ends leaves nothing to undo.
type merger struct {
	cursors
	flusher *flusher
	into    int64 // the run; 0: no merge is under way
	block   blockBuilder
	purges  int // how many cancels have no messages left when it ends

	lastAt       int64 // when the last one ended
	cancelsSince int64
}

// begin chooses what to merge, if anything.
func (m *merger) begin() {
	t, now := m.table, m.Shard.Now
	if t.Cancels.Len() == 0 {
		m.cancelsSince = now
	}
	if m.flusher.into != 0 { // its run is not whole
		return
	}
	_, bytes := t.InRuns()
	purge := t.Cancels.Bytes >= cancelBytesMax/2 ||
		now-m.cancelsSince >= purgeWait+bytes/purgeBytesPerSecond*int64(time.Second)
	garbage := bytes > 0 && now-m.lastAt >= garbageWait &&
		m.Log.SizeBytes() >= garbageFactor*(bytes+replayMemtables*m.Shard.Options.ScheduleBytes)
	runs := t.Runs
	switch m.purges = 0; {
	case purge && t.Cancels.Below(t.Sorted.Floor()) <= t.Cancels.Len()/2:
		if m.flusher.in.next > t.Sorted.Floor() {
			m.flusher.begin() // most of them concern the memtable still
		}
		return
	case purge || garbage || len(runs) >= runsMax:
		m.purges = t.Cancels.Below(t.Sorted.Floor())
	default:
		if runs = m.fullTier(); runs == nil {
			return
		}
	}
	m.into = m.newRun()
	m.follow(runs)
}

// fullTier are the runs of about one size, when there are mergeWidth of them.
func (m *merger) fullTier() []*state.Run {
	if len(m.table.Runs) < mergeWidth {
		return nil
	}
	for from, to := int64(0), 2*m.Shard.Options.ScheduleBytes; from < waitingBytesMax; {
		var tier []*state.Run
		for _, r := range m.table.Runs {
			if r.Bytes >= from && r.Bytes < to {
				tier = append(tier, r)
			}
		}
		if len(tier) >= mergeWidth {
			return tier
		}
		from, to = to, to*mergeWidth
	}
	return nil
}

func (m *merger) run() {
	if m.into == 0 {
		m.begin()
	}
	if m.into == 0 || !m.mayAddBlock() {
		return
	}
	m.follow(nil)
	for range stepMessagesMax {
		c, known := m.first(state.End)
		if !known {
			return
		}
		if c == nil || m.block.Bytes >= m.blockBytes() {
			m.addBlock(m.into, &m.block)
			m.consume()
			if m.block.reset(); c == nil {
				m.end()
			}
			break
		}
		if m.waits(c.head) {
			m.block.add(c.head)
		}
		c.pop()
	}
	m.wake()
}

func (m *merger) end() {
	m.into, m.list, m.block, m.lastAt = 0, nil, blockBuilder{}, m.Shard.Now
	if m.purges > 0 {
		m.change.ops.Forget(m.purges)
		m.cancelsSince = m.Shard.Now
	}
}
