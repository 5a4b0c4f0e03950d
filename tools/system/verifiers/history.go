package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"sync"
)

type position struct {
	Partition int
	Offset    int64
}

func (p position) String() string {
	return fmt.Sprintf("offset %d of partition %d", p.Offset, p.Partition)
}

// A message's value is the number of messages that the producer sent before it.
type message struct {
	position
	Value int64 `json:",string"`
}

// An event is a line of a client's output.
type event struct {
	Name string
	message
	Success    bool
	Offsets    []position // of offsets_committed
	Partitions []struct { // of offsets_acknowledged
		Partition int
		Offsets   []int64
	}
}

// offsets has an offset for each partition.
type offsets [partitions]int64

// A client is the state of one of Kafka's programs, according to its events.
type client struct {
	values     map[position]int64 // the producer's acknowledged messages, or a consumer's received messages
	seen       offsets            // the highest offset in values, plus one
	finished   offsets            // the highest offset whose send, commit or ack succeeded, plus one
	duplicates int
	exited     bool
}

// A history records the clients' events, and the first violation among them. It is safe for concurrent use.
type history struct {
	mu              sync.Mutex
	clients         map[string]*client
	shareAcks       map[position]bool
	producerMayExit bool
	violation       error
}

func newHistory() *history {
	h := &history{clients: map[string]*client{}, shareAcks: map[position]bool{}}
	for _, name := range clientNames {
		h.clients[name] = &client{values: map[position]int64{}}
	}
	return h
}

// read records a client's events until its output ends.
func (h *history) read(name string, output io.Reader) {
	for lines := bufio.NewReader(output); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return
		}
		h.mu.Lock()
		if err := h.record(name, line); err != nil {
			h.violation = cmp.Or(h.violation, fmt.Errorf("%s: %w", name, err))
		}
		h.mu.Unlock()
	}
}

func (h *history) record(name string, line []byte) error {
	var e event
	if err := json.Unmarshal(line, &e); err != nil {
		return fmt.Errorf("parse %q: %w", line, err)
	}
	c := h.clients[name]
	switch {
	case e.Name == "producer_send_error":
		return fmt.Errorf("a send failed: %s", line)
	case e.Name == "producer_send_success":
		c.finish(e.Partition, e.Offset+1)
		return c.add(e.message)
	case e.Name == "record_data":
		return cmp.Or(h.checkRecord(name, e.position), c.add(e.message))
	case e.Name == "offsets_committed" && e.Success:
		for _, p := range e.Offsets {
			c.finish(p.Partition, p.Offset)
		}
	case e.Name == "offsets_acknowledged" && e.Success:
		for _, p := range e.Partitions {
			for _, offset := range p.Offsets {
				c.finish(p.Partition, offset+1)
				h.shareAcks[position{p.Partition, offset}] = true
			}
		}
	}
	return nil
}

func (c *client) add(m message) error {
	if value, ok := c.values[m.position]; ok {
		if value != m.Value {
			return fmt.Errorf("%v changed from message %d to message %d", m.position, value, m.Value)
		}
		c.duplicates++
	}
	c.values[m.position] = m.Value
	c.seen[m.Partition] = max(c.seen[m.Partition], m.Offset+1)
	return nil
}

func (c *client) finish(partition int, next int64) {
	c.finished[partition] = max(c.finished[partition], next)
}

func (h *history) expectProducerExit() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.producerMayExit = true
}

func (h *history) exited(name string, cause error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clients[name].exited = true
	if name != producer || !h.producerMayExit {
		h.violation = cmp.Or(h.violation, fmt.Errorf("%s exited (error: %v); see %[1]s.log", name, cause))
	}
}

// ends returns the offset in each partition that follows the last message that any client has seen.
func (h *history) ends() (ends offsets) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range h.clients {
		for partition, next := range c.seen {
			ends[partition] = max(ends[partition], next)
		}
	}
	return ends
}

func (h *history) summary() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return fmt.Sprintf("%d messages were acknowledged. The consumer received %d duplicates, and the share consumer %d.",
		len(h.clients[producer].values), h.clients[consumer].duplicates, h.clients[shareConsumer].duplicates)
}
