package queue

import (
	"time"

	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// CountMemory implements port.MemoryUser.
func (p *Partition) CountMemory(to *ledger.Usage) { to[ledger.Jobs] += p.memory() }

// memory includes the windows of groups whose start is being written.
func (p *Partition) memory() (bytes int) {
	for w := range p.Offsets.Table.AllWindows {
		bytes += w.MemoryBytes()
	}
	for _, q := range p.list {
		bytes += q.listed.memory + q.pieces.Len()
	}
	return bytes + max(0, len(p.byName)-p.Offsets.Table.Queues())*window.MemoryBytesMin
}

// EvictMemory frees the spare memory of empty windows.
func (p *Partition) EvictMemory(kind ledger.StateKind, _ time.Duration) (bytes int) {
	if kind != ledger.Jobs {
		return 0
	}
	for w := range p.Offsets.Table.AllWindows {
		before := w.MemoryBytes()
		w.Shrink()
		bytes += before - w.MemoryBytes()
	}
	return bytes
}

// memoryCapacity returns how many more unfinished jobs the shard's ledger allows the window.
func (v *level) memoryCapacity() int {
	w := v.window
	room := v.queue.partition.StateRoom(ledger.Jobs, ledger.NewState.Holding(v.memory))
	return max(window.SlotsMin-w.Size(), w.SpareSlots()+max(0, room)/jobMemoryBytes)
}

// chargeMemory tells the ledger how much the window has grown, and whether memory now holds it back.
func (v *level) chargeMemory() {
	memory := v.window.MemoryBytes()
	if grown := memory - max(v.memory, window.MemoryBytesMin); grown > 0 {
		v.queue.shard().Ledger.Add(ledger.Jobs, grown)
	}
	if v.memory = memory; v.memoryCapacity() <= 0 {
		v.queue.partition.RejectState(ledger.Jobs, 0, ledger.NewState.Holding(v.memory).FollowedBy(jobMemoryBytes))
	}
}
