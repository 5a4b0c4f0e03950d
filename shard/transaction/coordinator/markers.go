package coordinator

import (
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// markerIntentsMax limits the intents of one marker. A transaction that has more in one
	// partition gets several markers.
	markerIntentsMax = 1024
	// requestBytesTarget is the size at which a request takes no more markers.
	requestBytesTarget = 64 << 10

	// requestsMax leaves half of a shard's RPCs to joins and groups. requestsPerPartitionMax keeps a
	// partition that is down from using them all.
	requestsMax             = 512
	requestsPerPartitionMax = 4

	// retryDelay is the wait after a partition has returned an error.
	retryDelay = int64(100 * time.Millisecond)
	// yieldAfter is how long an unanswered request may keep other partitions waiting for an RPC.
	yieldAfter = int64(5 * time.Second)
)

// markerSender sends the markers of all coordinators on a shard, with one request per turn and
// partition. Its queues are bounded by the size of the coordinators' states.
type markerSender struct {
	targets  map[core.PartitionID]*target // the partitions with queued markers or requests
	ready    core.Queue[*target]          // waiting for an RPC
	requests int
}

// target is a partition that has markers to write.
type target struct {
	partition core.PartitionID
	queued    []marker
	requests  []*markerRequest
	ready     bool // in markerSender.ready
}

// marker ends some of a transaction's intents in one partition.
type marker struct {
	of      *transaction
	intents []core.IntentID
}

// markerRequest is a mail.MessageEndIntents that is in flight, or that has failed and waits for
// retryDelay.
type markerRequest struct {
	shard   *Shard
	target  *target
	markers []marker
	rpc     port.RPC
	timer   port.Timer
	failed  bool
}

// countMarkers records how many of a decided transaction's markers each partition must acknowledge.
func (t *transaction) countMarkers() {
	t.markers = make(map[core.PartitionID]int)
	for i := range t.intents {
		t.markers[t.intents[i].partition]++
	}
	for partition, intents := range t.markers {
		t.markers[partition] = (intents + markerIntentsMax - 1) / markerIntentsMax
	}
}

// queueMarkers queues the markers of a transaction whose decision is committed.
func (m *Shard) queueMarkers(t *transaction) {
	s := &m.markers
	if s.targets == nil {
		s.targets = make(map[core.PartitionID]*target)
	}
	for i := range t.intents {
		partition := t.intents[i].partition
		to := s.targets[partition]
		if to == nil {
			to = &target{partition: partition}
			s.targets[partition] = to
		}
		last := len(to.queued) - 1
		if last < 0 || to.queued[last].of != t || len(to.queued[last].intents) == markerIntentsMax {
			to.queued, last = append(to.queued, marker{of: t}), last+1
		}
		to.queued[last].intents = append(to.queued[last].intents, t.intents[i].id)
		s.update(to)
	}
}

// update makes a target ready if it can send, and forgets it if it has nothing left.
func (s *markerSender) update(to *target) {
	switch {
	case to.ready:
	case len(to.queued) > 0 && len(to.requests) < requestsPerPartitionMax:
		to.ready = true
		s.ready.Push(to)
	case len(to.queued) == 0 && len(to.requests) == 0:
		delete(s.targets, to.partition)
	}
}

func (m *Shard) maySendMarkers() bool { return m.markers.requests < requestsMax && m.CanSendRPC() }

// SendMarkers sends the queued markers, as far as RPCs are available.
func (m *Shard) SendMarkers() {
	for s := &m.markers; s.ready.Len() > 0 && m.maySendMarkers(); s.ready.Shrink() {
		to := s.ready.Pop()
		if to.ready = false; len(to.queued) > 0 {
			m.send(to)
		}
		s.update(to)
	}
}

func (m *Shard) send(to *target) {
	var body []byte
	n := 0
	for ; n < len(to.queued) && len(body) < requestBytesTarget; n++ {
		t := to.queued[n].of
		decision := mail.Decision{Commit: t.ending == committed,
			Gap: !proto.IsSDKTransactionalID(t.id.name), Intents: to.queued[n].intents}
		body = decision.Append(body)
	}
	r := &markerRequest{shard: m, target: to, markers: to.queued[:n:n]}
	to.queued, to.requests = to.queued[n:], append(to.requests, r)
	m.markers.requests++
	m.Wheel.Arm(&r.timer, r, m.Now+yieldAfter)
	m.SendRPC(&r.rpc, r, &mail.Message{Kind: mail.MessageEndIntents, Partition: to.partition, Body: body})
}

// OnResponse finishes the markers, or retries them. A node that does not know the partition may just
// have older metadata, so only this node's own metadata can show that the partition is gone.
func (r *markerRequest) OnResponse(response *mail.Message) {
	m, partition := r.shard, r.target.partition
	if response.Code != proto.CodeNone && !m.deleted(partition) {
		r.failed = true
		m.Wheel.Arm(&r.timer, r, m.Now+retryDelay)
		return
	}
	r.end()
	for _, k := range r.markers {
		k.of.acknowledged(partition)
	}
}

// Expire puts the markers back in the queue if they have failed, or if other partitions are waiting.
func (r *markerRequest) Expire() {
	m := r.shard
	if !r.failed && m.markers.ready.Len() == 0 {
		m.Wheel.Arm(&r.timer, r, m.Now+yieldAfter)
		return
	}
	r.target.queued = append(r.target.queued, r.markers...)
	r.end()
}

func (r *markerRequest) end() {
	m, to := r.shard, r.target
	r.rpc.Cancel()
	m.Wheel.Disarm(&r.timer)
	to.requests = slices.DeleteFunc(to.requests, func(other *markerRequest) bool { return other == r })
	m.markers.requests--
	m.markers.update(to)
}

// dropStoppedMarkers forgets the markers of coordinators that have stopped.
func (m *Shard) dropStoppedMarkers() {
	stopped := func(k marker) bool { return k.of.coordinator.stopped }
	for _, id := range slices.Sorted(maps.Keys(m.markers.targets)) {
		to := m.markers.targets[id]
		to.queued = slices.DeleteFunc(to.queued, stopped)
		for _, r := range slices.Clone(to.requests) {
			if r.markers = slices.DeleteFunc(r.markers, stopped); len(r.markers) == 0 {
				r.end()
			}
		}
		m.markers.update(to)
	}
}
