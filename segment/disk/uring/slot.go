//go:build linux

package uring

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
)

// slotNone ends a list of slots.
const slotNone = -1

// slotState is the progress of an operation.
type slotState uint8

const (
	slotWaiting   slotState = iota // an earlier operation of its chain has not succeeded yet
	slotRunning                    // with the kernel or a worker
	slotSucceeded                  // succeeded; an earlier one in its run is still pending
	slotFailed                     // failed
	// interrupted, or canceled by a broken link; must be restarted
	slotRetry
)

// slot holds one pending operation. All slots are allocated with the driver.
type slot struct {
	op        *core.DiskOp
	file      *posix.File // what op.File named when it was submitted
	next      int32       // next of its chain, or next free
	chain     int32       // index of its chain
	state     slotState
	split     bool  // was made a no-op because its run was submitted only in part
	synced    bool  // the first of its two fsyncs has succeeded
	coalesced int32 // later writes in the chain that share its entry
	done      int   // bytes read or written so far
	tries     int32 // times that it was started
}

// needsFsync reports whether the operation is a synchronous write on a file system or drive that isn't
// trusted with RWF_DSYNC. Such a write is a run of its own, and is started again as an fsync.
func (s *slot) needsFsync() bool { return s.op.Sync && !s.file.SyncsWrites() }

// syncsAgain reports whether the operation's next fsync is the first of two. That fsync ends its run.
func (s *slot) syncsAgain() bool { return !s.synced && s.file.SyncsTwice(s.op) }

// kind returns what the operation has to do next.
func (s *slot) kind() core.DiskOpKind {
	if s.op.Sync && s.done == len(s.op.Buf) {
		return core.DiskSync
	}
	return s.op.Kind
}

// chain is a sequence of operations that were submitted together and execute in order.
//
// Invariants: the first field is the chain's oldest unfinished operation. The operations in
// progress start at that one, and all belong to one run (see the package comment).
type chain struct {
	first   int32
	running int32 // completions outstanding
	vector  int32 // how much of its space in slotPool.vectors the run uses
	next    int32 // next free chain
}

// slotPool are the slots and chains of a driver, with their free lists.
type slotPool struct {
	slots                []slot
	chains               []chain
	vectors              []iovec // vectorMax for each chain
	slotFree, chainsFree int32
}

func newSlotPool(count int) slotPool {
	p := slotPool{slots: make([]slot, count), chains: make([]chain, count),
		vectors: make([]iovec, count*vectorMax), slotFree: slotNone, chainsFree: slotNone}
	for i := int32(count) - 1; i >= 0; i-- {
		p.slots[i].next, p.slotFree = p.slotFree, i
		p.chains[i].next, p.chainsFree = p.chainsFree, i
	}
	return p
}

func (p *slotPool) allocSlot() int32 {
	i := p.slotFree
	core.Assert(i != slotNone, "there is a slot for every pending operation")
	p.slotFree = p.slots[i].next
	p.slots[i] = slot{next: slotNone}
	return i
}

func (p *slotPool) freeSlot(i int32) {
	p.slots[i] = slot{next: p.slotFree} // forgets the operation and its file
	p.slotFree = i
}

func (p *slotPool) allocChain() int32 {
	i := p.chainsFree
	core.Assert(i != slotNone, "there must be a slot for every pending chain")
	p.chainsFree = p.chains[i].next
	p.chains[i] = chain{first: slotNone}
	return i
}

func (p *slotPool) freeChain(i int32) {
	p.chains[i].next = p.chainsFree
	p.chainsFree = i
}
