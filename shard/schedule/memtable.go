package schedule

import "github.com/pulsemq/pulsemq/shard/schedule/state"

// messageBytesExtra is a message's overhead in a memtable, in addition to its body.
const messageBytesExtra = 40

// memtable is a binary heap of the messages that are not in a run yet. container/heap would
// allocate for each push and pop.
type memtable struct {
	shared *Shard
	heap   []message
	bytes  int64
}

// first returns the position of the next message, or End if there is none.
func (t *memtable) first() state.Position {
	if len(t.heap) == 0 {
		return state.End
	}
	return t.heap[0].Position
}

func (t *memtable) push(m message) {
	t.grow(int64(messageBytesExtra + len(m.body)))
	i := len(t.heap)
	t.heap = append(t.heap, m)
	for ; i > 0 && m.Before(t.heap[(i-1)/2].Position); i = (i - 1) / 2 {
		t.heap[i] = t.heap[(i-1)/2]
	}
	t.heap[i] = m
}

func (t *memtable) pop() message {
	h, n := t.heap, len(t.heap)-1
	first, last, i := h[0], h[n], 0
	for child := 1; child < n; i, child = child, 2*child+1 {
		if child+1 < n && h[child+1].Before(h[child].Position) {
			child++
		}
		if last.Before(h[child].Position) {
			break
		}
		h[i] = h[child]
	}
	h[i] = last
	h[n], t.heap = message{}, h[:n]
	t.grow(-int64(messageBytesExtra + len(first.body)))
	return first
}

// keep drops the messages for which wanted returns false.
func (t *memtable) keep(wanted func(message) bool) {
	all := t.heap
	t.clear()
	for _, m := range all {
		if wanted(m) {
			t.push(m)
		}
	}
}

func (t *memtable) clear() {
	t.heap = nil
	t.grow(-t.bytes)
}

func (t *memtable) grow(bytes int64) {
	t.bytes += bytes
	t.shared.memtableBytes += bytes
}
