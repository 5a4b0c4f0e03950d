package goadapter

import (
	"slices"
	"sync"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
)

// openMessages holds the messages that the adapter has read from a group or a queue, and has not acked.
type openMessages[M comparable] struct {
	mu       sync.Mutex
	returned []M            // the adapter acks these before its next read
	held     map[location]M // the scenario decides what happens to these
}

type location struct {
	partition uint32
	offset    int64
}

func (o *openMessages[M]) add(m M, at location, f line.Fields) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !f.Has("hold") {
		o.returned = append(o.returned, m)
		return
	}
	if o.held == nil {
		o.held = map[location]M{}
	}
	o.held[at] = m
}

// takeReturned removes and returns the messages to ack.
func (o *openMessages[M]) takeReturned() []M {
	o.mu.Lock()
	defer o.mu.Unlock()
	returned := o.returned
	o.returned = nil
	return returned
}

func (o *openMessages[M]) hasReturned() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.returned) > 0
}

// forget keeps the adapter from acking a message, and returns it.
func (o *openMessages[M]) forget(m M) M {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.returned = slices.DeleteFunc(o.returned, func(other M) bool { return other == m })
	return m
}

// find returns the held message at an offset of the request's partition.
func (o *openMessages[M]) find(f line.Fields, offset int) M {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.held[location{uint32(f.Int("partition")), int64(offset)}]
}
