package shard

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// trim is one DELETE_RECORDS in the commit queue. It may still take effect after it has timed out.
type trim struct {
	port.RequestTimeout
	partition *partition
}

// trim moves the log start forward, and responds once the move is durable. It never deletes a part of
// an open transaction, which could then commit without it.
func (p *partition) trim(r *mail.Request) *proto.Error {
	if core.IsArchiveTopic(p.Topic.Name) {
		return errInternalTopic(p.Topic)
	}
	before := r.Offset
	if before == -1 {
		before = p.StableOffset()
	}
	if before < 0 || before > p.HighWatermark() {
		return p.OutOfRange(before)
	}
	if before <= p.Log.TrimmedOffset() {
		p.respondToTrim(r)
		return nil
	}
	if p.trims >= trimsPerPartitionMax {
		return errOverloadedTrim
	}
	if before > p.StableOffset() {
		p.trims++
		t := &blockedTrim{partition: p, request: *r, until: p.Shard.Now + trimWaitMax}
		p.Shard.Wheel.Arm(&t.timer, t, p.Shard.Now+trimCheckInterval)
		return nil
	}
	index, err := p.Replica.MoveLogStart(before)
	if err != nil {
		return port.StorageError(err)
	}
	t := &trim{partition: p}
	p.Shard.StartTimeout(&t.RequestTimeout, r)
	p.Commits.Wait(index, port.CommitApplied, t)
	p.trims++
	return nil
}

// trimEarly starts a trim on the followers that have no room to replicate it. This works even if the
// leader does not serve yet. Like trim, it leaves open transactions alone.
func (r *localReplica) trimEarly(before core.Offset) {
	if r.log == nil || !r.log.AwaitsBacklog() || r.applied.kind != kindData || core.IsArchiveTopic(r.applied.Topic.Name) {
		return
	}
	stable := r.committedEnd()
	if before == -1 {
		before = stable
	}
	if before <= stable {
		r.log.TrimEarly(before)
	}
}

const (
	trimWaitMax       = int64(2 * time.Second)
	trimCheckInterval = int64(10 * time.Millisecond)
)

// blockedTrim is a trim that waits for an open transaction. A client learns of its commit before the
// partition does, and may trim right away.
type blockedTrim struct {
	timer     port.Timer
	partition *partition
	request   mail.Request
	until     int64 // monotonic
}

// Expire handles the request again, rejects it, or keeps waiting.
func (t *blockedTrim) Expire() {
	p, m := t.partition, t.partition.Shard
	switch {
	case p.Retired || m.Stopping || t.request.Offset <= p.StableOffset():
		p.trims--
		p.machine.Receive(&t.request)
	case m.Now < t.until:
		m.Wheel.Arm(&t.timer, t, m.Now+trimCheckInterval)
	default:
		p.trims--
		m.Reject(&t.request, proto.CodePartitionUnavailable.Errorf("nothing was deleted, because partition %d of topic %s has an open transaction at offset %d: try again when it has ended, or abort it with pulsectl transaction abort",
			p.Number, p.TopicLabel(), p.StableOffset()))
	}
}

// Committed responds once the log start has moved.
func (t *trim) Committed() {
	if t.partition.trims--; t.Stop() {
		t.partition.respondToTrim(&t.Request)
	}
}

// Failed responds with an error.
func (t *trim) Failed(err *proto.Error) {
	t.partition.trims--
	t.Finish(err)
}

func (p *partition) respondToTrim(r *mail.Request) {
	p.NewResponse(mail.ResponseTrim, r.Conn, r.ID, r.Received).SizeBytes = p.Log.SizeBytes()
	p.Shard.Send(r.Reactor)
}
