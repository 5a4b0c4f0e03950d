package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/ledger"
)

// This file keeps a moving partition's state counted exactly once. If neither shard counted it, others could take
// its room. If both did, the node would reject requests for which it has room.

// footprint is the usage that a partition takes from one shard to another.
type footprint struct {
	topic  core.TopicID
	memory ledger.Usage
	ids    int // as ledger.IDUsage counts them
}

// footprint measures a replica that is about to leave.
func (r *localReplica) footprint() footprint {
	m, state := r.machine(), r.applied
	f := footprint{topic: state.Topic.ID, ids: state.ids.Len()}
	if r.serving != nil {
		if state = &r.serving.partitionState; m.clustered() {
			f.ids += state.ids.Len()
		}
	}
	state.countMemory(&f.memory)
	m.restartCount()
	return f
}

// countInTransit adds the partition that has left this shard to a count, until the other shard takes it over.
func (v *mover) countInTransit(usage *ledger.Usage) {
	if d := v.departure; d != nil && d.parcel != nil && !d.released {
		f := &d.parcel.footprint
		for kind, bytes := range f.memory {
			usage[kind] += bytes
		}
		v.machine.idUsage.Count(f.topic, f.ids)
	}
}

// releaseMemory stops counting a partition that the other shard is about to start.
func (m *Machine) releaseMemory(p *parcel) {
	m.Ledger.Remove(&p.footprint.memory)
	m.idUsage.Transfer(p.footprint.topic, -p.footprint.ids)
	if p.queues != nil {
		m.queues.Release(p.queues)
	}
	m.restartCount()
}

// chargeMemory calls start, and charges the shard for the rest of an arriving partition's memory. Some parts charge
// for themselves when they start.
func (m *Machine) chargeMemory(f *footprint, start func()) {
	m.idUsage.Transfer(f.topic, f.ids)
	target := f.memory
	for kind := range target {
		target[kind] += m.Ledger.Used(ledger.StateKind(kind))
	}
	start()
	for i, bytes := range target {
		kind := ledger.StateKind(i)
		m.Ledger.Add(kind, max(0, bytes-m.Ledger.Used(kind)))
	}
	m.restartCount()
}

// restartCount drops the count in progress, which may or may not have passed a moving partition, and begins the
// next one soon.
func (m *Machine) restartCount() {
	m.census.counting, m.census.dueAt = false, m.census.allowedAt
	m.TrackMemory()
}
