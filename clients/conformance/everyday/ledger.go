package everyday

import (
	"fmt"
	"sync"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
)

// ledger has the messages that are stored, and that the application has yet to receive.
type ledger struct {
	mu         sync.Mutex
	partitions map[int]*line.Messages
	total      int
}

func (l *ledger) add(partition int, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.partitions == nil {
		l.partitions = map[int]*line.Messages{}
	}
	if l.partitions[partition] == nil {
		l.partitions[partition] = new(line.Messages)
	}
	l.partitions[partition].Add(partition, offset, 0)
	l.total++
}

// remove fails unless the run has the next messages of its partition.
func (l *ledger) remove(r line.Run) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	unread := l.partitions[r.Partition]
	if unread == nil || len(unread.Runs) == 0 {
		return fmt.Errorf("partition %d returned offset %d, but has no unread messages", r.Partition, r.Base)
	}
	next := &unread.Runs[0]
	if r.Base != next.Base || r.Count > next.Count {
		return fmt.Errorf("partition %d returned %d messages from offset %d, want up to %d from offset %d",
			r.Partition, r.Count, r.Base, next.Count, next.Base)
	}
	next.Base += r.Count
	next.Count -= r.Count
	if next.Count == 0 {
		unread.Runs = unread.Runs[1:]
	}
	l.total -= int(r.Count)
	return nil
}

func (l *ledger) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total
}

func (l *ledger) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.partitions, l.total = nil, 0
}
