package world

// event is something that happens at a time.
type event struct {
	at    int64
	order uint64 // breaks ties: simultaneous events run in creation order
	of    *Node  // the node that runs it; nil if it cannot be paused
	do    func()
}

// eventQueue is a heap of future events, ordered by time.
type eventQueue struct {
	heap  []event
	added uint64
}

func (a *eventQueue) before(i, j int) bool {
	return a.heap[i].at < a.heap[j].at ||
		a.heap[i].at == a.heap[j].at && a.heap[i].order < a.heap[j].order
}

func (a *eventQueue) add(at int64, of *Node, do func()) {
	a.added++
	a.heap = append(a.heap, event{at, a.added, of, do})
	for i := len(a.heap) - 1; i > 0; {
		parent := (i - 1) / 2
		if !a.before(i, parent) {
			break
		}
		a.heap[i], a.heap[parent] = a.heap[parent], a.heap[i]
		i = parent
	}
}

// next removes and returns the earliest event. The agenda must not be empty.
func (a *eventQueue) next() event {
	first, last := a.heap[0], len(a.heap)-1
	a.heap[0] = a.heap[last]
	a.heap[last] = event{}
	a.heap = a.heap[:last]
	for i := 0; ; {
		least := i
		for child := 2*i + 1; child <= 2*i+2 && child < last; child++ {
			if a.before(child, least) {
				least = child
			}
		}
		if least == i {
			return first
		}
		a.heap[i], a.heap[least] = a.heap[least], a.heap[i]
		i = least
	}
}
