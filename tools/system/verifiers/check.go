package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// checkRecord checks that a consumer may receive p next. The caller holds h.mu.
func (h *history) checkRecord(name string, p position) error {
	c := h.clients[name]
	switch {
	case name == shareConsumer && h.shareAcks[p], name == consumer && p.Offset < c.finished[p.Partition]:
		return fmt.Errorf("received %v again after finishing it", p)
	case name == consumer && p.Offset > c.seen[p.Partition]:
		return fmt.Errorf("received %v before offset %d", p, c.seen[p.Partition])
	}
	return nil
}

// checkProgress checks that every client has finished a message at or after ends, on every partition.
func (h *history) checkProgress(ends offsets) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var stuck []string
	for _, name := range clientNames {
		for partition, next := range h.clients[name].finished {
			if next <= ends[partition] {
				stuck = append(stuck, fmt.Sprintf("%s is stuck at %v", name, position{partition, next}))
			}
		}
	}
	return cmp.Or(h.violation, process.Want(len(stuck) == 0, "%s", strings.Join(stuck, ", ")))
}

// checkDelivered checks that the producer has exited, and that both consumers have received all of its messages.
func (h *history) checkDelivered() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.violation != nil {
		return h.violation
	}
	for p := range h.clients[producer].values {
		for _, name := range []string{consumer, shareConsumer} {
			if _, ok := h.clients[name].values[p]; !ok {
				return process.Want(false, "%s has not received %v", name, p)
			}
		}
	}
	return process.Want(h.clients[producer].exited, "the producer is still running")
}

// checkStored checks that the topic has its messages once and in order, and at the offsets that the clients reported.
// Each partition's messages in stored must be sorted by offset.
func (h *history) checkStored(stored []message) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	values, last := map[position]int64{}, map[int]int64{}
	for _, m := range stored {
		if previous, ok := last[m.Partition]; ok && m.Value <= previous {
			return fmt.Errorf("message %d is stored after message %d, at %v", m.Value, previous, m.position)
		}
		values[m.position], last[m.Partition] = m.Value, m.Value
	}
	for _, name := range clientNames {
		for p, want := range h.clients[name].values {
			if got, ok := values[p]; !ok || got != want {
				return fmt.Errorf("%s reported message %d at %v, but it is not stored there", name, want, p)
			}
		}
	}
	return h.violation
}
