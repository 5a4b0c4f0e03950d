package mem

import (
	"hash/crc32"

	"github.com/pulsemq/pulsemq/core"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// pendingChain is a chain in flight. ops are its pending operations, and the first one runs next.
type pendingChain struct {
	ops    []pendingOp
	due    int64 // when ops[0] may complete; set when it becomes first
	timed  bool
	failed bool
}

// pendingOp is a snapshot of an operation at submission, used to detect changes.
type pendingOp struct {
	op       *core.DiskOp
	copy     core.DiskOp
	checksum uint32
}

func newPendingOp(op *core.DiskOp) pendingOp {
	submitted := pendingOp{op: op, copy: *op}
	if op.Kind == core.DiskWrite {
		submitted.checksum = crc32.Checksum(op.Buf, castagnoli)
	}
	return submitted
}

// check asserts that the owner has not modified the operation.
func (f *pendingOp) check() {
	now, then := f.op, &f.copy
	core.Assert(now.Kind == then.Kind && now.File == then.File && now.Path == then.Path &&
		now.PathNew == then.PathNew && now.Offset == then.Offset && now.Length == then.Length &&
		now.Sync == then.Sync && now.Next == then.Next && now.Owner == then.Owner && len(now.Buf) == len(then.Buf) &&
		(len(now.Buf) == 0 || &now.Buf[0] == &then.Buf[0]), "a disk operation must not be modified while it is in flight")
	if now.Kind == core.DiskWrite {
		core.Assert(crc32.Checksum(now.Buf, castagnoli) == f.checksum,
			"a buffer being written is not changed")
	}
}

func usesFile(kind core.DiskOpKind) bool {
	switch kind {
	case core.DiskClose, core.DiskRead, core.DiskWrite, core.DiskSync, core.DiskAllocate,
		core.DiskTruncate:
		return true
	}
	return false
}

// usesOf counts the chain's own operations on a file.
func (c *pendingChain) usesOf(id core.FileID) int {
	count := 0
	for i := range c.ops {
		if usesFile(c.ops[i].op.Kind) && c.ops[i].op.File == id {
			count++
		}
	}
	return count
}
