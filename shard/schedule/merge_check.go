package schedule

import (
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// accountsForRuns reports whether the block has every message that consume would remove from the runs, except
// those that are no longer pending or are corrupt. It compares the table's counts with the block's bytes. The
// block may have more messages, if some were released while it was being built.
func (m *merge) accountsForRuns() bool {
	unexplained := -m.dropped
	for _, c := range m.list {
		unexplained += c.run.CountBefore(c.location) - c.corrupt
	}
	for d := decoder(m.block.bytes); len(d) > 0; d.message() {
		unexplained--
	}
	return unexplained <= 0
}

// resetCounts starts the next block's counts.
func (m *merge) resetCounts() {
	m.dropped = 0
	for _, c := range m.list {
		c.corrupt = 0
	}
}

// rejectBlock discards the block, and makes the merge build it again after a pause.
func (m *merge) rejectBlock() {
	m.Shard.Ports.Log.Error("a merge of scheduled messages would lose some of them; will retry", "topic", m.Topic.Name)
	m.retryAt = m.Shard.Now + garbageWait
	for _, c := range m.list {
		c.location, c.ready, c.head.Position = c.run.First(), false, state.Start
	}
}
