package arena

import "github.com/pulsemq/pulsemq/core"

// Local is a core.SlabSource whose slabs are allocated and released on the same thread.
type Local struct{ *space }

var (
	_ core.SlabSource    = (*Local)(nil)
	_ core.SlabAllocator = (*Local)(nil)
)

// NewLocal reserves an arena of budgetBytes, rounded down to whole huge pages.
func NewLocal(budgetBytes int64) (*Local, error) {
	l := &Local{}
	s, err := newSpace(budgetBytes, l)
	if err != nil {
		return nil, err
	}
	l.space = s
	return l, nil
}

// Get returns a slab of at least n bytes with one reference, or nil when the
// arena is exhausted or n is above core.SlabBytesMax.
func (l *Local) Get(n int) *core.Slab { return l.space.get(n) }

// Put returns a slab to the arena. core.Slab calls it.
func (l *Local) Put(slab *core.Slab) {
	l.space.accountRelease(slab)
	l.space.put(slab)
}

// Trim gives up to bytesMax of free memory back to the kernel, and returns the amount.
func (l *Local) Trim(bytesMax int64) int64 { return l.space.trim(min(bytesMax, l.space.aboveReady())) }

// Spare returns how much more can be allocated before the arena is Scarce.
func (l *Local) Spare() int64 { return l.space.spare() }
