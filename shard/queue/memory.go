package queue

import (
	"time"

	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// CountMemory implements port.MemoryUser.
func (p *Partition) CountMemory(to *ledger.Usage) {
	to[ledger.Jobs] += p.StateMemory()
	for _, q := range p.list {
		q.noteMemory()
	}
}

// noteMemory brings the group's share of Partition.notedMemory up to date. It is called when the group is created
// or dropped, when a window's memory is charged, and by the ledger's periodic count.
func (q *queueGroup) noteMemory() {
	bytes := q.archived.MemoryBytes() + q.pieces.Len()
	for _, v := range q.levels {
		bytes += v.window.MemoryBytes()
	}
	if bytes = max(bytes, window.MemoryBytesMin); q.dropped {
		bytes = 0
	}
	q.partition.notedMemory += bytes - q.notedMemory
	q.notedMemory = bytes
}

// StateMemory implements port.Freezer. It includes the windows of groups whose start is being written.
func (p *Partition) StateMemory() (bytes int) {
	for w := range p.Offsets.Table.AllWindows {
		bytes += w.MemoryBytes()
	}
	for _, q := range p.list {
		bytes += q.archived.MemoryBytes() + q.pieces.Len()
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

// outOfMemory reports whether memoryCapacity is used up. It doesn't ask the ledger about a small window.
func (v *level) outOfMemory() bool {
	return v.window.Size() >= window.SlotsMin && v.memoryCapacity() <= 0
}

// chargeMemory tells the ledger how much the window has grown, and whether memory now holds it back.
func (v *level) chargeMemory() {
	memory := v.window.MemoryBytes()
	if grown := memory - max(v.memory, window.MemoryBytesMin); grown > 0 {
		v.queue.shard().Ledger.Add(ledger.Jobs, grown)
	}
	if memory != v.memory {
		v.queue.noteMemory()
	}
	if v.memory = memory; v.outOfMemory() {
		v.queue.partition.RejectState(ledger.Jobs, 0, ledger.NewState.Holding(v.memory).FollowedBy(jobMemoryBytes))
	}
}
