package netio

import (
	"github.com/pulsemq/pulsemq/ring/arena"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	trimIdle         = int64(60e9)
	trimBytesPerTick = 32 << 20
)

// idleTrimmer returns payload memory to the kernel: the excess after a burst, and all free memory
// when no client is producing.
type idleTrimmer struct {
	batchesSeen uint64 // at the last tick
	since       int64  // when the last batch was seen
}

// tick frees a bounded amount of memory.
func (i *idleTrimmer) tick(now int64, batches uint64, links []*mail.Link) {
	if batches != i.batchesSeen {
		i.batchesSeen, i.since = batches, now
	}
	for _, link := range links {
		if t, ok := link.Arena.(trimmer); ok {
			t.Shrink(now)
			if now-i.since >= trimIdle {
				t.Trim(trimBytesPerTick)
			}
		}
	}
}

// trimmer is an arena that can return free memory to the kernel.
type trimmer interface {
	Trim(bytesMax int64) int64
	Shrink(now int64)
}

var (
	_ mail.Arena = (*arena.Share)(nil)
	_ trimmer    = (*arena.Share)(nil)
)
