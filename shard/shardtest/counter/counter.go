// Package counter is an example of a part. It imports no other part and nothing of the machine, and
// the tests of package shard add it with one entry in the registry.
//
// Each request increments a partition's counter, and gets the new value once that is durable.
// Retention keeps the records that were produced after the last increment.
package counter

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// RequestIncrement responds with the counter's new value.
	RequestIncrement mail.RequestKind = 200
	// MessageOffsets responds with the number of offsets that the partition's batches have used.
	MessageOffsets mail.MessageKind = 200
	// Frame has one byte for each increment. The store accepts this kind, and no other part replays it.
	Frame = format.FrameNoop
	// IncrementBytes is the memory that a counter claims for each increment.
	IncrementBytes = 1 << 20
)

// Shard is the service that writes one frame for each counter's increments in a turn.
type Shard struct{ dirty []*Counter }

// Counter is the part.
type Counter struct {
	*port.Partition
	shard *Shard

	value, offsets uint64
	incrementedAt  core.Offset
	requests       []mail.Request // of this turn
}

// New returns the counter of an empty log.
func (s *Shard) New(p *port.Partition) *Counter { return &Counter{Partition: p, shard: s} }

// Idle reports whether all increments are appended.
func (s *Shard) Idle() bool { return len(s.dirty) == 0 }

// Flush appends the turn's increments.
func (s *Shard) Flush() {
	for _, c := range s.dirty {
		if len(c.requests) > 0 {
			c.flush()
		}
	}
	s.dirty = nil
}

func (c *Counter) flush() {
	index, err := c.Replica.AppendControl(Frame, make([]byte, len(c.requests)), core.DurabilitySync)
	if err != nil {
		c.Stop(port.StorageError(err))
		return
	}
	for _, r := range c.requests {
		c.increment(1, c.Replica.LogEndOffset())
		c.Commits.Wait(index, port.CommitDurable, &response{c.Shard, r, c.value})
	}
	c.requests = nil
}

func (c *Counter) increment(by int, at core.Offset) {
	c.value, c.incrementedAt = c.value+uint64(by), at
}

// Receive queues an increment.
func (c *Counter) Receive(r mail.Request) {
	c.requests, c.shard.dirty = append(c.requests, r), append(c.shard.dirty, c)
}

// Message handles MessageOffsets.
func (c *Counter) Message(r *mail.Message) {
	c.Shard.RespondToRPC(r.From, r.RequestID, mail.Message{Records: uint32(c.offsets)})
}

// BatchAppended counts a batch on the serving copy, as Replay does in the committed state.
func (c *Counter) BatchAppended(b *port.Batch) { c.offsets += uint64(b.Span) }

// Replay applies a data frame, or a frame of increments.
func (c *Counter) Replay(h *format.FrameHeader, excerpt []byte) error {
	if h.Kind == format.FrameData {
		c.offsets += uint64(h.Span)
	} else if len(excerpt) > 0 {
		c.increment(len(excerpt), h.BaseOffset)
	}
	return nil
}

// RetentionHold returns the offset of the first record after the last increment.
func (c *Counter) RetentionHold() core.Offset { return c.incrementedAt }

// CountMemory counts IncrementBytes for each increment in each of a leader's two instances.
func (c *Counter) CountMemory(to *ledger.Usage) {
	to[ledger.Groups] += 2 * int(c.value) * IncrementBytes
}

// AppendState appends the counter's state.
func (c *Counter) AppendState(b []byte) []byte {
	return fmt.Appendln(b, c.value, c.offsets, int64(c.incrementedAt))
}

// Restore loads the output of AppendState.
func (c *Counter) Restore(state []byte) error {
	_, err := fmt.Sscan(string(state), &c.value, &c.offsets, &c.incrementedAt)
	return err
}

// Start does nothing, because a counter has no timers.
func (c *Counter) Start() {}

// Stop fails the increments that are not appended.
func (c *Counter) Stop(why *proto.Error) {
	for _, r := range c.requests {
		c.Shard.Reject(&r, why)
	}
	c.requests = nil
}

// response is an increment that waits for its commit.
type response struct {
	shard   *port.Shard
	request mail.Request
	value   uint64
}

func (r *response) Committed()              { r.shard.Reply(&r.request, r.value) }
func (r *response) Failed(err *proto.Error) { r.shard.Reject(&r.request, err) }
