package bulk

import "github.com/pulsemq/pulsemq/core"

// pieceOpsMax limits the operations in a piece.
const pieceOpsMax = 8

// chain is a caller's chain of operations. It goes to the disk one piece at a time. A piece consists
// of copies of the next operations, and may start and end in the middle of a buffer.
//
// The operations after the last transfer, usually one fsync, are not copied. They are linked to the
// last piece and complete on their own, so an fsync never occupies the window.
type chain struct {
	queue *Queue
	class Class
	op    *core.DiskOp // the caller's first unfinished operation; nil once the queue is done with it
	done  int          // bytes of op that are transferred

	queuedAt int64 // monotonic

	piece    [pieceOpsMax]core.DiskOp
	pending  int          // operations of the piece that have not completed
	tail     *core.DiskOp // the caller's operations that are linked to the piece
	transfer transfer
}

func isTransfer(op *core.DiskOp) bool {
	return op.Kind == core.DiskRead || op.Kind == core.DiskWrite
}

// transferBytes returns how much a chain has left to read or write after its first done bytes.
func transferBytes(op *core.DiskOp, done int) int64 {
	bytes := -int64(done)
	for ; op != nil; op = op.Next {
		bytes += int64(len(op.Buf))
	}
	return bytes
}

// preparePiece builds the next piece and returns its size. The piece is either a run of transfers of
// at most bytesMax, or one other operation. A read gets a piece of its own, because it may be short.
func (c *chain) preparePiece(bytesMax int64) (bytes int64) {
	c.pending, c.tail = 0, nil
	for op, done := c.op, c.done; ; op, done = op.Next, 0 {
		part := &c.piece[c.pending]
		*part = *op
		part.Owner, part.Next = c, nil
		if c.pending > 0 {
			c.piece[c.pending-1].Next = part
		}
		c.pending++
		if !isTransfer(op) {
			return 0
		}
		end := done + int(min(int64(len(op.Buf)-done), bytesMax-bytes))
		part.Buf, part.Offset = op.Buf[done:end], op.Offset+int64(done)
		bytes += int64(end - done)
		switch {
		case end < len(op.Buf):
			return bytes
		case transferBytes(op.Next, 0) == 0:
			part.Next, c.tail = op.Next, op.Next
			return bytes
		case bytes == bytesMax || c.pending == pieceOpsMax || op.Kind != core.DiskWrite ||
			op.Next.Kind != core.DiskWrite:
			return bytes
		}
	}
}

// Complete handles a finished operation of the piece, and completes the caller's operation if this
// was its last part. After a failure, the disk cancels the rest of the piece and the tail. The chain
// cancels the operations that the disk has not seen.
func (c *chain) Complete(part *core.DiskOp) {
	op, err := c.op, part.Err
	c.done += part.N
	op.N, op.Err = c.done, err
	finished := err != nil || part.N < len(part.Buf) || c.done == len(op.Buf)
	part.Buf = nil
	if finished {
		c.op, c.done = op.Next, 0
	}
	var canceled *core.DiskOp
	if c.pending--; c.pending == 0 {
		switch {
		case c.tail != nil:
			c.op = nil
		case err != nil:
			c.op, canceled = nil, c.op
		}
		c.queue.pieceDone(c) // first, because the owner may submit another chain
	}
	if finished {
		op.Owner.Complete(op)
	}
	for canceled != nil {
		op, canceled = canceled, canceled.Next
		op.N, op.Err = 0, core.ErrDiskCanceled
		op.Owner.Complete(op)
	}
}
