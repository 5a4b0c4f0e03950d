package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// soloReplica owns a partition's log on a single broker, where an entry is committed once it is
// durable.
type soloReplica struct{ *localReplica }

// Advanced is called by the log when one of its offsets has moved.
func (r soloReplica) Advanced(log *segment.Log) {
	if r.serving != nil {
		r.serving.Advanced(log)
	}
}

// RolledBack is called by the log after a failed write. The log now ends at the committed state.
func (r soloReplica) RolledBack(log *segment.Log, _ core.Offset, err error) {
	r.machine().counts.RolledBack++
	if r.serving != nil && log.LostFrames() {
		r.rebuild(port.StorageError(err))
	}
}

// rebuild replaces the serving copy with a new one, and fails the requests that it has not finished.
func (r soloReplica) rebuild(why *proto.Error) {
	old := r.serving
	// Finish the durable requests first, because STORAGE_FULL means that nothing was stored.
	old.acker.releaseAcks()
	old.Commits.Advance(&old.Replica)
	readers := old.readPath
	new(readPath).attach(old)
	r.stopServing(why)

	p := r.startServing(old.Replica)
	for _, previous := range old.parts {
		if _, ok := previous.Part.(port.Inheritor); ok {
			p.part(previous.order).(port.Inheritor).Inherit(previous.Part)
		}
	}
	// Consumers keep reading, unless they are beyond the log's new end.
	p.acker.appendedBytes = old.acker.appendedBytes
	readers.attach(p)
	p.fetches.truncated(p.Replica.LogEndOffset())
	p.subscribers.truncated()
	p.Advanced(p.Log)
	if p.Shard.Stopping {
		p.stop(port.ErrShuttingDown)
	}
}
