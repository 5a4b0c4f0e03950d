package segment

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// resetFreeBytesMin is the disk space for a segment with one empty entry, and for a small state file.
const resetFreeBytesMin = 8 * format.FileHeaderBytes

// resetTrimmed starts to free a follower whose records are all trimmed, but whose next entries don't fit
// on the disk. They may be in its journal or in the leader's backlog. Its segments can't be removed without
// a later state file, and that file would have to wait for those entries. The log is therefore replaced with
// a copy that has only its state.
func (s *Store) resetTrimmed(l *Log) (started bool) {
	r := l.replica
	if r == nil || !s.full || !l.following || l.start < l.end || r.applied < l.index || l.pending.count > 0 ||
		!l.MostlyBefore(l.start) {
		return false
	}
	state := l.owner.Snapshot(nil)
	if s.space.free < resetFreeBytesMin+int64(len(state)) {
		return false
	}
	c, err := s.beginCopy(l, true)
	if err != nil {
		return false
	}
	p := &transfer.Piece{First: transfer.Point{Index: l.index, Offset: l.end}, Compacted: true,
		Frames: make([]byte, format.FrameHeaderBytes), StateLost: l.HasLostState(),
		State: &format.State{Index: l.index, Term: l.lastTerm(), NextOffset: l.end, LogStart: l.start,
			KnownTrim: l.KnownTrim(), Epochs: l.epochs.Clone(), Owner: state}}
	last := format.FrameHeader{Kind: format.FrameData, Partition: l.id.Partition, Index: l.index, Term: l.lastTerm(),
		Generation: l.generation, BaseOffset: l.end, AppendTime: s.wall, PayloadCRC: proto.CRC(nil)}
	last.Put(p.Frames)
	size := l.SizeBytes()
	c.Write(p, func(installed bool, _ error) {
		if installed {
			s.space.trimmedBytes += size
		}
	})
	return true
}
