package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// trim is one DELETE_RECORDS that waits until its log start is durable.
type trim struct {
	timer     port.Timer
	partition *trims
	request   mail.Request
	before    core.Offset
}

// trims holds a partition's pending trims.
type trims struct {
	*port.Partition
	waiting []*trim
}

// trim moves the log start forward, and responds once the move is durable.
func (p *trims) trim(r *mail.Request) *proto.Error {
	m := p.Shard
	before := r.Offset
	if before == -1 {
		before = p.HighWatermark()
	}
	if before < 0 || before > p.HighWatermark() {
		return p.OutOfRange(before)
	}
	if before <= p.Replica.LogStartOffset() {
		p.answer(r)
		return nil
	}
	if len(p.waiting) >= trimsPerPartitionMax {
		return errOverloadedTrim
	}
	if err := p.Replica.MoveLogStart(before); err != nil {
		return port.StorageError(err)
	}
	t := &trim{partition: p, request: *r, before: before}
	p.waiting = append(p.waiting, t)
	wait := r.Wait
	if wait <= 0 {
		wait = int64(m.Options.RequestTimeout)
	}
	m.Wheel.Arm(&t.timer, t, m.Now+wait)
	return nil
}

// advance responds to the trims that the log start has reached.
func (p *trims) advance() {
	if len(p.waiting) == 0 {
		return
	}
	start := p.Replica.LogStartOffset()
	kept := p.waiting[:0]
	for _, t := range p.waiting {
		if t.before > start {
			kept = append(kept, t)
			continue
		}
		p.Shard.Wheel.Disarm(&t.timer)
		p.answer(&t.request)
	}
	clear(p.waiting[len(kept):])
	p.waiting = kept
}

func (p *trims) answer(r *mail.Request) {
	m := p.Shard
	m.Answer = mail.Answer{
		Kind: mail.AnswerTrim, Conn: r.Conn, ID: r.ID, Partition: p.ID,
		LeaderEpoch: p.LeaderEpoch(),
		Offset:      -1, Timestamp: -1, LogStartOffset: p.Replica.LogStartOffset(),
		HighWatermark: p.HighWatermark(),
		LogEndOffset:  p.Replica.LogEndOffset(), SizeBytes: p.Log.SizeBytes(), Received: r.Received,
	}
	m.Send(r.Reactor)
}

// Expire times out a trim, which may still take effect.
func (t *trim) Expire() {
	p := t.partition
	for i, other := range p.waiting {
		if other == t {
			p.waiting = append(p.waiting[:i], p.waiting[i+1:]...)
			break
		}
	}
	p.Shard.Refuse(&t.request, port.ErrTimedOutRequest)
}

func (p *trims) end(err *proto.Error) {
	for _, t := range p.waiting {
		p.Shard.Wheel.Disarm(&t.timer)
		p.Shard.Refuse(&t.request, err)
	}
	p.waiting = nil
}
