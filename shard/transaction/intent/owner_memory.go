package intent

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// uncheckedMemoryShare limits the batches that wait for any coordinator to an eighth of the shard's memory,
// which is one partition's usual share. The rest stays available while a coordinator is down.
const uncheckedMemoryShare = 8

var errUncheckedMemory = port.Overloaded(
	"too many batches are waiting for transaction coordinators to confirm their producers; nothing was stored, so send it again")

// uncheckedMemory counts the slabs that are in use by batches that wait for an owner check. Small batches
// share slabs, and each slab counts once.
type uncheckedMemory struct {
	batches map[*core.Slab]int
	bytes   int64
}

// reserve counts a write's slab, and reports whether it fits in bytesMax. The first slab always fits.
func (u *uncheckedMemory) reserve(r *mail.Request, bytesMax int64) bool {
	if r.Kind != mail.RequestProduce {
		return true
	}
	if u.batches[r.Slab] == 0 {
		bytes := u.bytes + int64(len(r.Slab.Bytes))
		if u.bytes > 0 && bytes > bytesMax {
			return false
		}
		u.bytes = bytes
	}
	if u.batches == nil {
		u.batches = map[*core.Slab]int{}
	}
	u.batches[r.Slab]++
	return true
}

// release undoes reserve. The write must still own its slab.
func (u *uncheckedMemory) release(r *mail.Request) {
	if r.Kind != mail.RequestProduce {
		return
	}
	if u.batches[r.Slab]--; u.batches[r.Slab] == 0 {
		delete(u.batches, r.Slab)
		u.bytes -= int64(len(r.Slab.Bytes))
	}
}
