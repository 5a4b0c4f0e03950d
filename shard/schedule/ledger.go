package schedule

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// These estimate the heap of both of a leader's instances.
const (
	engineMemoryBytes   = 16 << 10
	entryMemoryBytes    = 2 * 56 // for each block of a run, and each batch in the outbox
	cancelMemoryBytes   = 2 * 100
	scheduleMemoryBytes = 2 * 400
)

// CountMemory implements port.MemoryUser.
func (s *Scheduler) CountMemory(to *ledger.Usage) {
	to[ledger.Schedules] += engineMemoryBytes + tableMemory(&s.Table)
	if e := s.engine; e != nil {
		to[ledger.Schedules] += int(e.intake.memtable.bytes+e.blocks.held.bytes) + e.importer.pieces.Len()
		to[ledger.Schedules] += e.largeCopies()
		if e.intake.unreadBytes > largeMessageBytes { // admitted, but not in the memtable yet
			to[ledger.Schedules] += int(e.intake.unreadBytes)
		}
	}
}

func tableMemory(t *state.Table) int {
	bytes := len(t.Outbox)*entryMemoryBytes + t.Cancels.Len()*cancelMemoryBytes + 2*t.Cancels.Bytes
	for _, r := range t.Runs {
		bytes += len(r.Blocks) * entryMemoryBytes
	}
	for _, r := range t.Schedules {
		bytes += scheduleMemoryBytes + 2*r.Bytes
	}
	return bytes
}

// reserve returns an error if there is no memory for the table to grow. The memory for sorting and reading
// has a limit of its own, and must not keep a topic from accepting requests.
func (w *writer) reserve(bytes int) *proto.Error {
	buffers := int(w.shared.memtableBytes + w.shared.blocks.bytes)
	return w.ReserveState(ledger.Schedules, bytes, ledger.NewState.Holding(tableMemory(w.table)).Ignoring(buffers))
}

// reserveLarge admits a message above largeMessageBytes. Each topic keeps its next message in memory, so the
// limits for sorting and reading don't bound those.
func (w *writer) reserveLarge(c *content) *proto.Error {
	size := c.batchBytes()
	if size <= largeMessageBytes {
		return nil
	}
	return w.Shard.Ledger.Reserve(ledger.Schedules, size, ledger.NewState)
}
