package dedup

import (
	"sort"

	"github.com/pulsemq/pulsemq/core"
)

// blockEntries is small, because every partition with IDs has at least one block.
const blockEntries = 32

type block [blockEntries]entry

// entries is a queue that grows without copying its items, and that can share them with a worker.
type entries struct {
	blocks core.Queue[*block]
	first  int // the position of the oldest entry in the first block
	count  int
	shared int // how many of the first blocks a worker or a fork may be reading; they are never reused
	spare  *block
}

func (q *entries) at(i int) *entry {
	i += q.first
	return &(*q.blocks.At(i / blockEntries))[i%blockEntries]
}

// below returns the number of entries before an offset.
func (q *entries) below(offset int64) int {
	return sort.Search(q.count, func(i int) bool { return q.at(i).offset >= offset })
}

func (q *entries) push(e entry) {
	if q.first+q.count == q.blocks.Len()*blockEntries {
		if q.spare == nil {
			q.spare = new(block)
		}
		q.blocks.Push(q.spare)
		q.spare = nil
	}
	*q.at(q.count) = e
	q.count++
}

func (q *entries) pop() entry {
	e := *q.at(0)
	if q.first, q.count = q.first+1, q.count-1; q.first == blockEntries {
		if q.first, q.spare = 0, q.blocks.Pop(); q.shared > 0 {
			q.shared, q.spare = q.shared-1, nil
		}
	}
	return e
}

func (q *entries) popBack() entry {
	q.count--
	return *q.at(q.count)
}

// prefix returns a queue of the first n entries that uses the same blocks.
func (q *entries) prefix(n int) entries {
	p := entries{first: q.first, count: n, shared: q.shared}
	for i := 0; i*blockEntries < q.first+n; i++ {
		p.blocks.Push(*q.blocks.At(i))
	}
	return p
}

// fork returns a queue with the same entries. It copies only the last block, to which both may append.
func (q *entries) fork() entries {
	q.shared = q.blocks.Len()
	f := q.prefix(q.count)
	if f.blocks.Len() > 0 {
		f.blocks.Push(new(*f.blocks.PopBack()))
	}
	return f
}
