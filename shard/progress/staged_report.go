package progress

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// StagedReport tells a group's coordinator which offset the group will have after a transaction. It is the
// optional body of the response to mail.MessageStageOffset, and the coordinator stores it:
//
//	intent | length u16 | offset after a commit | offset after an abort
type StagedReport struct {
	Intent core.IntentID
	// These are inputs for ParseOffset. IfAborted is empty if it depends on another transaction.
	IfCommitted, IfAborted []byte
}

// reportStaged encodes the StagedReport for an offset that was just staged. It returns nil if the coordinator
// may not copy the offset, or if another transaction could override it.
func (cs *Log) reportStaged(e *offsetstate.Entry) []byte {
	intents := cs.Table.Intents(e.Group)
	if len(intents) == 0 || cs.copyPermission(e.Group) != MayCopy {
		return nil
	}
	foreign := func(in *offsetstate.Entry) bool {
		return in.Kind != offsetstate.Seek || in.Intent.Producer != e.Intent.Producer || in.Number != e.Number
	}
	last := slices.MaxFunc(intents, func(a, b *offsetstate.Entry) int { return cmp.Compare(a.Epoch, b.Epoch) })
	if foreign(last) || last.Epoch > e.Epoch {
		return nil
	}
	cs.Table.SwapReported(e.Group, false)
	staged := AppendOffset(last.Offset, last.LastEpoch, last.Metadata)
	b := append(binary.BigEndian.AppendUint16(last.Intent.Append(nil), uint16(len(staged))), staged...)
	if slices.ContainsFunc(intents, foreign) {
		return b
	}
	s := cs.position(e.Group)
	return append(b, AppendOffset(s.Offset, s.LastEpoch, s.Metadata)...)
}

// ParseStagedReport decodes a report. It returns the zero value if the report is truncated.
func ParseStagedReport(b []byte) StagedReport {
	const head = core.IntentIDBytes + 2
	if len(b) < head {
		return StagedReport{}
	}
	end := head + int(binary.BigEndian.Uint16(b[head-2:]))
	if end > len(b) {
		return StagedReport{}
	}
	return StagedReport{core.ParseIntentID(b), b[head:end], b[end:]}
}
