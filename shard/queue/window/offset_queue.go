package window

import "encoding/binary"

// offsetQueue is a FIFO queue of offsets. It stores their differences as varints, so a backlog of
// nearby records takes a byte or two for each. A copy can be popped without changing the original.
type offsetQueue struct {
	deltas         []byte
	read           int // bytes of deltas that have been popped
	popped, pushed int64
}

func (q *offsetQueue) empty() bool { return q.read == len(q.deltas) }

func (q *offsetQueue) push(offset int64) {
	if q.read > len(q.deltas)/2 {
		q.deltas, q.read = append(q.deltas[:0], q.deltas[q.read:]...), 0
	}
	q.deltas, q.pushed = binary.AppendVarint(q.deltas, offset-q.pushed), offset
}

func (q *offsetQueue) pop() int64 {
	delta, n := binary.Varint(q.deltas[q.read:])
	q.read, q.popped = q.read+n, q.popped+delta
	return q.popped
}
