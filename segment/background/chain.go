package background

import "github.com/pulsemq/pulsemq/core"

// pieceOpsMax limits the caller's operations in a piece.
const pieceOpsMax = 10

// chain is a caller's chain of operations. It goes to the disk one piece at a time. A piece consists
// of copies of the next operations, and may start and end in the middle of a buffer.
type chain struct {
	queue    *Queue
	class    Class
	pressure Pressure
	queuedAt int64 // monotonic

	op   *core.DiskOp // the caller's first unfinished operation
	done int          // bytes of op that are transferred

	ticket    ticket
	startedAs Class // the chain's class when the piece was submitted
	startedAt int64 // monotonic
	bytes     int64 // that the piece transfers, at most
	piece     [pieceOpsMax + 1]core.DiskOp
	copies    int  // operations of the piece that are the caller's
	drains    bool // they are followed by a drain that the caller didn't ask for
	pending   int  // operations of the piece that have not completed
}

// bytesLeft returns how much the chain has left to read or write.
func (c *chain) bytesLeft() int64 { return chainBytes(c.op) - int64(c.done) }

func chainBytes(op *core.DiskOp) (bytes int64) {
	for ; op != nil; op = op.Next {
		bytes += int64(len(op.Buf))
	}
	return bytes
}

// preparePiece builds the next piece, which transfers at most bytesMax, and returns its cost. If drain
// is set, the piece leaves no write in the disk's cache, where the next commit would have to flush it.
func (c *chain) preparePiece(bytesMax int64, drain bool) (cost int64) {
	c.pending, c.bytes = 0, bytesMax
	metadata := int64(0) // these operations run one after another, so a commit waits for only one
	for op, done := c.op, c.done; op != nil && c.pending < pieceOpsMax; op, done = op.Next, 0 {
		if len(op.Buf) == 0 {
			c.add(*op)
			metadata = syncCost
			continue
		}
		bytes := min(int64(len(op.Buf)-done), bytesMax)
		if bytes == 0 {
			break
		}
		part := c.add(*op)
		part.Buf, part.Offset = op.Buf[done:done+int(bytes)], op.Offset+int64(done)
		cost, bytesMax = cost+bytes, bytesMax-bytes
		if done+int(bytes) < len(op.Buf) {
			break
		}
	}
	last := &c.piece[c.pending-1]
	if c.copies, c.drains = c.pending, drain && last.Kind == core.DiskWrite; c.drains {
		c.add(core.DiskOp{Kind: core.DiskSync, File: last.File, Drain: true})
		metadata = syncCost
	}
	return cost + metadata
}

func (c *chain) add(op core.DiskOp) *core.DiskOp {
	part := &c.piece[c.pending]
	*part = op
	part.Owner, part.Next = c, nil
	if c.pending > 0 {
		c.piece[c.pending-1].Next = part
	}
	c.pending++
	return part
}

// Complete handles a finished operation of the piece. After the last one, it completes the caller's
// operations that are done. A failure cancels all that follow.
func (c *chain) Complete(*core.DiskOp) {
	if c.pending--; c.pending > 0 {
		return
	}
	// The kernel reports a failed fsync only once, so the caller's own could succeed after it.
	if last := &c.piece[c.copies-1]; c.drains && last.Err == nil {
		last.Err = c.piece[c.copies].Err
	}
	first, failed := c.op, false
	for i := range c.copies {
		part, op := &c.piece[i], c.op
		c.done += part.N
		op.N, op.Err, op.File = c.done, part.Err, part.File
		if failed = part.Err != nil; failed || part.N < len(part.Buf) || c.done == len(op.Buf) {
			c.op, c.done = op.Next, 0
		}
		part.Buf = nil
	}
	for ; failed && c.op != nil; c.op = c.op.Next {
		c.op.N, c.op.Err = 0, core.ErrDiskCanceled
	}
	end := c.op
	c.queue.pieceDone(c) // first, because the owner may submit another chain
	for first != end {
		op := first
		first = op.Next
		op.Owner.Complete(op)
	}
}
