// Package point turns a restore point back into the pieces of a replica copy (see package transfer).
// It does no I/O, so both the offline restore and a running shard can use it.
package point

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// BytesMax is more than the size of any restore point.
const BytesMax = core.StateOwnerBytesMax + 2*core.SlabBytesMax

// Key is a restore point in a list of keys.
type Key struct {
	core.BucketKey
	object.PointName
}

// Keys returns the restore points among a partition's keys.
func Keys(cluster string, id core.PartitionID, keys []core.BucketKey) (points []Key) {
	for _, k := range keys {
		if name, ok := object.ParsePointKey(cluster, id, k.Key); ok {
			points = append(points, Key{k, name})
		}
	}
	return points
}

// Reader yields the pieces that rebuild a partition's log: first the objects, unless the log
// offloads them, and then the restore point itself.
//
// The caller downloads the entry that Next returns and passes it to Read, until Next returns nil. It
// then calls Last.
type Reader struct {
	// Manifest is nil for the groups topic.
	Manifest *object.Manifest

	id      core.PartitionID
	point   *transfer.Piece
	pending object.Entries // objects and pages that have not been read, in offset order
	begun   bool           // a piece has said where the log begins

	remoteIndex core.Index  // of the last object's last entry
	readTo      core.Offset // the end of the last object that was read
}

// NewReader verifies a restore point of one of a topic's partitions. The reader keeps views into b.
func NewReader(topic *core.Topic, id core.PartitionID, name object.PointName, b []byte) (*Reader, error) {
	p, err := transfer.ParsePiece(b)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: its checksum or layout is wrong", object.ErrCorrupt)
	case p.State == nil || p.First.Index == 0 || p.State.Index != name.Index || p.State.Term > name.Epoch:
		return nil, fmt.Errorf("%w: it doesn't have the state that its key names", object.ErrForeign)
	}
	if err := verifyFrames(p, id); err != nil {
		return nil, err
	}
	var own bool
	if p.State.Owner, own = bytes.CutSuffix(p.State.Owner, topic.ID[:]); !own {
		return nil, object.ErrOtherTopic
	}
	r := &Reader{id: id, point: p}
	if topic.Name == core.GroupsTopic {
		return r, nil
	}
	manifest, err := object.PointManifest(p.State.Owner)
	if err != nil {
		return nil, err
	}
	if r.Manifest = manifest; !manifest.Offloads {
		r.pending, r.remoteIndex = manifest.Entries.From(p.State.LogStart), manifest.Index
	}
	return r, nil
}

// verifyFrames checks that a restore point's frames are intact and lead up to its state.
func verifyFrames(p *transfer.Piece, id core.PartitionID) error {
	at := p.First
	for b := p.Frames; len(b) > 0; {
		h, payload, err := format.ParseFrame(b)
		if err == nil && h.Kind == format.FrameData {
			err = format.EachBatch(payload, func(int, proto.Batch) error { return nil })
		}
		if err != nil {
			return fmt.Errorf("%w: %w", object.ErrCorrupt, err)
		}
		if h.Partition != id || h.Index < at.Index || h.Term > p.State.Term {
			return fmt.Errorf("%w: it has entry %d of partition ID %d", object.ErrForeign, h.Index, h.Partition)
		}
		at, b = transfer.Point{Index: h.Index + 1, Offset: h.Next()}, b[format.FrameHeaderBytes+len(payload):]
	}
	if len(p.Frames) == 0 || at != (transfer.Point{Index: p.State.Index + 1, Offset: p.State.NextOffset}) {
		return fmt.Errorf("%w: its entries don't end at its state", object.ErrCorrupt)
	}
	return nil
}

// State returns the partition's state at the restore point.
func (r *Reader) State() *format.State { return r.point.State }

// AppendTimes returns when the oldest record and the newest entry were appended, in Unix nanoseconds.
// The first may be too early if it is taken from an object or a page. It is 0 if there is no record.
func (r *Reader) AppendTimes() (oldest, newest int64) {
	if r.Manifest != nil {
		if entries := r.Manifest.Entries.From(r.State().LogStart); len(entries) > 0 {
			oldest = entries[0].FirstAppendTime
		}
	}
	for b := r.point.Frames; len(b) > 0; {
		h := format.DecodeFrameHeader(b)
		if oldest == 0 && h.Span > 0 {
			oldest = h.AppendTime
		}
		newest, b = max(newest, h.AppendTime), b[format.FrameHeaderBytes+h.Bytes:]
	}
	return oldest, newest
}

// Next returns the object or page to download next, or nil if there is none.
func (r *Reader) Next() *object.Entry {
	if len(r.pending) == 0 {
		return nil
	}
	return &r.pending[0]
}

// Skip leaves out the entry that Next has returned. The log then reports its offsets as corrupt.
func (r *Reader) Skip() { r.pending = r.pending[1:] }

// Replace replaces the page that Next has returned with its entries.
func (r *Reader) Replace(entries object.Entries) {
	r.pending = slices.Concat(entries.From(r.State().LogStart), r.pending[1:])
}

// Read verifies the entry that Next has returned. It returns an object's piece, which keeps views
// into b, and nil for a page. After an error, the entry can be read again.
func (r *Reader) Read(b []byte) (*transfer.Piece, error) {
	e := r.Next()
	if e.IsPage() {
		entries, err := object.ParsePage(b, r.id, e)
		if err == nil {
			r.Replace(entries)
		}
		return nil, err
	}
	if _, err := object.Verify(b, r.id, e); err != nil {
		return nil, err
	}
	r.Skip()
	r.readTo = e.Next
	p := &transfer.Piece{Compacted: true, Frames: b[object.HeaderBytes:]}
	if !r.begun { // the log begins with the first object that is read
		h := format.DecodeFrameHeader(p.Frames)
		p.First, r.begun = transfer.Point{Index: h.Index, Offset: min(h.BaseOffset, r.State().LogStart)}, true
	}
	return p, nil
}

// Last returns the piece with the newest records and the state.
func (r *Reader) Last() *transfer.Piece {
	last := *r.point
	if r.begun {
		last.First = transfer.Point{}
		if r.remoteIndex == last.State.Index && r.readTo == last.State.NextOffset {
			last.Frames = nil // its only frame is empty, and repeats the index that the last object ends with
		}
	}
	return &last
}

// Unusable reports whether an error means that an object is missing or corrupt, so that downloading
// it again will not help.
func Unusable(err error) bool {
	return errors.Is(err, core.ErrObjectMissing) || errors.Is(err, object.ErrCorrupt) ||
		errors.Is(err, object.ErrForeign) || errors.Is(err, object.ErrVersion) ||
		errors.Is(err, transfer.ErrPiece)
}
