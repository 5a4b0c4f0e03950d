package point

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// KeyAfter returns the key after which the objects that end after an offset are listed.
func KeyAfter(cluster string, id core.PartitionID, offset core.Offset) string {
	return object.DataKey(cluster, id, object.Name{Next: offset, Epoch: math.MaxUint32, Nonce: math.MaxUint64})
}

// Later chooses the objects that follow a restore point's manifest, among entries that are sorted by their
// ends. It returns nil unless they end after the state.
func Later(found object.Entries, state *format.State, m *object.Manifest) object.Entries {
	found = slices.DeleteFunc(slices.Clone(found), func(e object.Entry) bool {
		return e.IsPage() || e.Epoch < state.Term || e.Base < m.Next
	})
	var end object.Entry
	for _, e := range found {
		if e.Era() >= end.Era() {
			end = e
		}
	}
	if end.Next <= state.NextOffset {
		return nil
	}
	return object.Cover(found, m.Next, end.Next, m.Offloads)
}

// Extend makes a restore point from an older one's state and a manifest that has later objects. To
// rebuild a partition from its objects alone, pass a state that has only a log start. The last argument
// is the last frame of the manifest's last object.
func Extend(topic *core.Topic, older *format.State, m *object.Manifest, last format.FrameHeader) (object.PointName, []byte) {
	state := *older
	state.Index, state.NextOffset = max(older.Index, last.Index)+1, m.Next
	if last.Term > older.Term {
		// The objects may have records of any epoch in between. A reader's epoch counts as truncated if
		// the table lacks it, unless it is older than the whole table.
		state.Term = last.Term
		state.Epochs = format.EpochTable{Starts: []format.EpochStart{{Term: last.Term, Index: 1, Offset: state.LogStart}}}
	}
	m = m.Clone()
	m.Index = last.Index
	_, isSchedule := proto.ScheduledFor(topic.Name)
	state.Owner = slices.Concat(object.ExtendPointState(older.Owner, m, !isSchedule), topic.ID[:])

	end := format.FrameHeader{Kind: format.FrameData, Partition: last.Partition, Index: state.Index, Term: state.Term,
		Generation: 1, BaseOffset: m.Next, AppendTime: last.AppendTime}
	piece := transfer.Piece{First: transfer.Point{Index: state.Index, Offset: m.Next}, Compacted: true,
		Frames: object.AppendFrame(nil, &end, nil, nil), State: &state}
	return object.PointName{Epoch: state.Term, Index: state.Index}, piece.Append(nil)
}
