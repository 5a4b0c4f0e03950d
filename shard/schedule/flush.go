package schedule

import (
	"time"

	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// idleFlushWait is how often an empty memtable is flushed, which allows the log before it to be
// trimmed.
const idleFlushWait = int64(time.Minute)

// flusher writes the memtable to a new run, at most one block per step. The intake pauses meanwhile.
type flusher struct {
	*writer
	in    *intake
	into  int64 // ID of the new run; 0 if no flush is in progress
	block blockBuilder
	// filling is set if the time slice ended before the block was full. The block's messages are then
	// neither in the memtable nor in a run, so nothing may be released.
	filling bool

	lastAt, lastBytes int64 // the time and logBytes when the last flush ended
}

// logBytes returns a counter that grows at least as fast as the log.
func (f *flusher) logBytes() int64 { return f.appendedBytes + f.in.readBytes }

func (f *flusher) due() bool {
	full, held := f.Shard.Options.ScheduleBytes, f.in.memtable.bytes
	if held > 0 && f.Replica.LacksRoom() { // deliveries need the remaining room
		return false
	}
	shardFull := min(memtablesPerShard*full, f.budgetBytes())
	return held >= full ||
		held >= f.blockBytes() && f.shared.memtableBytes >= shardFull ||
		f.logBytes()-f.lastBytes >= replayMemtables*full ||
		held == 0 && f.table.Sorted.Floor() < f.in.next && f.Shard.Now-f.lastAt >= idleFlushWait
}

func (f *flusher) begin() {
	if f.into == 0 {
		f.into = f.newRun()
		f.wake()
	}
}

func (f *flusher) run() {
	if !f.filling {
		f.block.reset()
	}
	if f.due() {
		f.begin()
	}
	if f.into == 0 {
		return
	}
	memtable := &f.in.memtable
	slice := f.Shard.BeginSlice(port.BackgroundSlice)
	f.filling = false
	for n := 1; len(memtable.heap) > 0 && f.block.Bytes < f.blockBytes() && f.block.fits(&memtable.heap[0]); n++ {
		if f.filling = n%messagesPerTimeCheck == 0 && slice.Over(); f.filling {
			f.wake()
			return
		}
		if m := memtable.pop(); f.isPending(m) {
			f.block.add(m)
		}
	}
	f.addBlock(f.into, &f.block)
	sorted := state.Mark{Below: f.in.next, UpTo: f.block.Last}
	if len(memtable.heap) == 0 {
		memtable.clear()
		sorted.UpTo, f.into, f.lastAt, f.lastBytes = state.End, 0, f.Shard.Now, f.logBytes()
	}
	f.change.ops.Sorted(sorted)
	f.wake()
}
