package remote

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// pointBuilder encodes a restore point on a worker: the data frames after the manifest, and the state
// with the manifest in it.
type pointBuilder struct {
	session     *session
	point       *nextPoint
	topic       core.TopicID
	partition   core.PartitionID
	stamp       int64
	bufferBytes int64 // reserved for the frames

	frames      []byte
	first, last format.FrameHeader
	encoded     []byte
}

// Add adds a frame, if it fits.
func (b *pointBuilder) Add(h *format.FrameHeader, payload []byte, filter aborted.Filter) bool {
	if int64(len(b.frames)+format.FrameHeaderBytes+len(payload)) > b.bufferBytes {
		return false
	}
	b.add(h, payload, filter)
	return true
}

func (b *pointBuilder) add(h *format.FrameHeader, payload []byte, filter aborted.Filter) {
	if b.last = *h; len(b.frames) == 0 {
		b.first = *h
	}
	b.frames = object.AppendFrame(b.frames, h, payload, filter)
}

// Finish encodes the restore point, if it has all of its frames.
func (b *pointBuilder) Finish(e *segment.Export) {
	if !e.Complete {
		return
	}
	state, m := *b.point.state, b.point.manifest
	if b.last.Index < state.Index { // a piece must end at its state's index
		b.add(&format.FrameHeader{Kind: format.FrameData, Partition: b.partition, Index: state.Index,
			Term: state.Term, Generation: 1, BaseOffset: state.NextOffset, AppendTime: b.stamp}, nil, nil)
	}
	first := transfer.Point{Index: 1}
	if m != nil {
		// If the last object ends with the state's entry, the empty frame repeats that index.
		first = transfer.Point{Index: min(m.Index+1, state.Index), Offset: m.Next}
		state.Owner = object.AppendPointManifest(slices.Clip(state.Owner), m)
	}
	state.Owner = slices.Concat(state.Owner, b.topic[:])
	if state.LogStart > first.Offset {
		first = transfer.Point{Index: b.first.Index, Offset: min(b.first.BaseOffset, state.LogStart)}
	}
	b.encoded = (&transfer.Piece{First: first, Compacted: true, Frames: b.frames, State: &state}).Append(nil)
}

// Exported uploads the restore point. If it could not be built, it goes back to waiting.
func (b *pointBuilder) Exported(e *segment.Export) {
	s, p, budget := b.session, b.point, &b.session.shared.budget
	s.exported(e)
	if s.ended || !e.Complete {
		budget.releaseBuffers(b.bufferBytes)
		if p.sealed, p.tailTooLarge = false, e.Err == nil; s.ended {
			budget.releaseState(p.stateBytes)
		}
		return
	}
	if o := &s.objects; b.first.Span > 0 { // a new leader learns here how old the waiting records are
		o.waitingSince = min(o.waitingSince, s.Shard.Now-s.Shard.Age(b.first.AppendTime))
	}
	frameBytes := int64(len(b.frames))
	budget.releaseBuffers(b.bufferBytes - frameBytes)
	p.state, s.knownIndex = nil, max(s.knownIndex, p.name.Index)
	p.size = len(b.encoded)
	s.uploadPoint(b.encoded, func() {
		budget.releaseBuffers(frameBytes)
		budget.releaseState(p.stateBytes)
	})
}
