package ledger

import (
	"fmt"
	"sync"
)

// corruptionListMax limits the number of locations that are remembered.
const corruptionListMax = 16

// corruption records where a log differs from what was sent, to help with debugging.
type corruption struct {
	mu        sync.Mutex
	corrupt   uint64 // batches
	holes     uint64 // offsets
	again     uint64 // repeated offsets
	positions []string
}

func (d *corruption) add(at Position, problem string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.corrupt++
	d.note("partition %d, offset %d: %s", at.Partition, at.BaseOffset, problem)
}

func (d *corruption) hole(at Position, offsets int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.holes += uint64(offsets)
	d.note("partition %d: no record at offsets %d to %d", at.Partition, at.BaseOffset-offsets,
		at.BaseOffset-1)
}

func (d *corruption) repeat(at Position, offsets int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.again += uint64(offsets)
	d.note("partition %d: offsets %d to %d are repeated", at.Partition, at.BaseOffset,
		at.BaseOffset+offsets-1)
}

func (d *corruption) note(format string, args ...any) {
	if len(d.positions) < corruptionListMax {
		d.positions = append(d.positions, fmt.Sprintf(format, args...))
	}
}

func (d *corruption) list() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return append([]string(nil), d.positions...)
}

func (d *corruption) verdict() Verdict {
	d.mu.Lock()
	defer d.mu.Unlock()
	return Verdict{Corrupt: d.corrupt, Holes: d.holes, Duplicated: d.again}
}
