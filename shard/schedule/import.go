package schedule

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// releasedMarksMax bounds a standby's Released. A source has more than one mark only after its clock was set back.
const releasedMarksMax = 1024

var errCopyMoved = &proto.Error{Code: proto.CodeStaleEpoch,
	Text: "the page does not continue the copy of this topic's scheduled messages: read the summary again"}

// importer serves IMPORT_SCHEDULED, which makes the schedule topic of a mirror a standby (ADR 25). Each page
// becomes a run. The messages keep the positions that they have at the source, so its marks apply unchanged.
//
// Invariant: the log ends after the offsets of all imported messages and marks. A message that is produced
// after the promotion therefore has a higher offset, as if the standby had been the source all along.
type importer struct {
	*writer
	pieces port.Pieces // of a large block
}

// run ends the standby once its topic has been promoted.
func (im *importer) run(target *core.Topic) {
	if im.table.Standby() && !target.Config.Mirror {
		var ops state.Ops
		ops.Copy(state.Copy{})
		if im.pieces = (port.Pieces{}); im.appendOps(ops, nil) != nil {
			im.wakeIn(retryWait)
		}
	}
}

// checkCancel rejects a cancellation on a standby, where it would also match messages that are imported later.
// A demoted topic rejects it too, because its messages may have been copied already.
func (im *importer) checkCancel() *proto.Error {
	if target := im.target(); im.table.Standby() && target == nil {
		return errEnded
	} else if im.table.Standby() && target.Config.Mirror || target != nil && port.Demoted(target) {
		return port.MirrorTopic(target)
	}
	return nil
}

// hasOwnMessages reports whether the log is left from before the topic was demoted, and a mirror has continued
// the topic since. The source's messages then replace this cluster's.
func (im *importer) hasOwnMessages() bool {
	target := im.target()
	return target != nil && target.Config.Mirror && target.Config.MirrorState.Source != "" && !port.Demoted(target) &&
		!im.table.Standby() && im.Replica.LogEndOffset() > 0
}

// getsFirstSource reports whether an import is the first from a schedule topic, after imports that named the mirror's
// source topic because that had no schedule topic yet.
func (im *importer) getsFirstSource(source core.TopicID) bool {
	target, stored := im.target(), im.table.Copy.Source
	return stored != source && target != nil && target.Config.Mirror && stored.String() == target.Config.MirrorState.Source
}

// dropOwnMessages makes the table an empty standby. The caller must then replace the engine.
func (im *importer) dropOwnMessages(source core.TopicID) *proto.Error {
	if im.Commits.Len() >= requestsMax {
		return errUnwritten
	}
	var ops state.Ops
	ops.Drop(im.Replica.LogEndOffset())
	ops.Copy(state.Copy{Source: source})
	if err := im.appendOps(ops, nil); err != nil {
		return port.StorageError(err)
	}
	return nil
}

func (im *importer) receive(r *mail.Request, m *proto.ImportScheduledRequest) *proto.Error {
	target := im.target()
	if target == nil {
		return errEnded
	}
	var ops state.Ops
	err := im.begin(target, m.SourceID)
	if err == nil && m.Page != nil {
		err = im.addPage(&ops, m.Page, target)
	} else if err == nil {
		if err = im.removeMessages(&ops, m); err == nil {
			err = im.replaceSchedules(&ops, m.Schedules, target)
		}
	}
	if err != nil {
		return err
	}
	if len(ops) == 0 { // an earlier attempt may not be committed yet
		ops.Copy(im.table.Copy)
	}
	im.wake()
	return submit(im.writer, r, ops, &proto.ImportScheduledResponse{})
}

// begin makes an unused schedule topic a standby, or checks that it is one for this source.
func (im *importer) begin(target *core.Topic, source core.TopicID) *proto.Error {
	switch {
	case !target.Config.Mirror:
		return mail.NotMirror(target)
	case source == core.TopicID{}:
		return proto.CodeInvalidRequest.Errorf("source_id must not be zero")
	case len(im.change.records)+len(im.change.ops) > 0 || im.Commits.Len() >= requestsMax:
		return errUnwritten
	case im.table.Copy.Source == source:
		return nil
	case im.Replica.LogEndOffset() > 0:
		return proto.CodeInvalidRequest.Errorf("topic %s has had scheduled messages of its own or from another source: delete it, so that the mirror copies it again",
			target.Name)
	}
	var ops state.Ops
	ops.Copy(state.Copy{Source: source})
	if err := im.appendOps(ops, nil); err != nil {
		return port.StorageError(err)
	}
	return nil
}

func (im *importer) addPage(ops *state.Ops, p *proto.ScheduledPage, target *core.Topic) *proto.Error {
	progress := im.table.Copy
	if progress.Next.FromOffset == progress.Next.BelowOffset {
		progress.Next.BelowOffset = p.Selection.BelowOffset
	}
	switch _, bytes := im.table.InRuns(); {
	case !validPage(p):
		return errPage
	case p.Selection != progress.Next:
		return errCopyMoved
	case p.BlockBytes == 0:
	case len(im.table.Runs) >= runsMax:
		return errBacklog
	case bytes >= waitingBytesMax || im.Replica.LacksRoom():
		return proto.CodeStorageFull.Errorf("there is no room for more scheduled messages of topic %s", target.Name)
	}
	encoded, err := im.pieces.Add(p.Piece, p.PieceStart, p.BlockBytes, blockBytesMax, p.BlockChecksum, im.reserve)
	if err != nil || len(encoded) < int(p.BlockBytes) {
		return err
	}
	block, err := checkBlock(encoded, p, target)
	if err == nil {
		err = im.skipTo(p.Selection.BelowOffset)
	}
	if err != nil {
		return err
	}
	if block.Count > 0 {
		var err error
		if block.Offset, err = im.appendRecord(encoded); err != nil {
			return port.StorageError(err)
		}
		ops.Block(im.newRun(), block)
	}
	if progress.Next.After = p.Last; !p.More {
		progress.Next = proto.ScheduledSelection{FromOffset: p.Selection.BelowOffset, BelowOffset: p.Selection.BelowOffset}
	}
	ops.Copy(progress)
	return nil
}

// skipTo moves the end of the log up to an offset. A gap that is too large for one batch takes several requests.
func (im *importer) skipTo(offset int64) *proto.Error {
	gap := offset - int64(im.Replica.LogEndOffset())
	if gap <= 0 {
		return nil
	}
	_, err := im.Append(proto.AppendEmptyBatch(nil, 0, min(gap, math.MaxInt32), -1), port.AppendOptions{
		Append: func(b proto.Batch, e *segment.Entry) (core.Offset, error) {
			e.MaxTimestamp = format.TimestampNone
			return im.Replica.AppendDelivery(b, e)
		}})
	if err != nil {
		return port.StorageError(err)
	} else if gap > math.MaxInt32 {
		return errBacklog
	}
	return nil
}

func (im *importer) removeMessages(ops *state.Ops, m *proto.ImportScheduledRequest) *proto.Error {
	end := im.table.Copy.Next.BelowOffset
	if len(m.Canceled) > proto.CancelMatchesMax || len(m.Released)+len(im.table.Released) > releasedMarksMax ||
		slices.ContainsFunc(m.Canceled, func(p proto.ScheduledPosition) bool { return p.Offset < 0 || p.Offset >= end }) ||
		slices.ContainsFunc(m.Released, func(r proto.ScheduledMark) bool { return r.BelowOffset < 0 || !validPosition(r.UpTo) }) {
		return proto.CodeInvalidRequest.Errorf("the messages to remove are invalid: send the source's marks, and at most %d positions that have been imported",
			proto.CancelMatchesMax)
	}
	for _, p := range m.Canceled {
		ops.CancelOne(core.Offset(p.Offset))
	}
	if n := len(m.Canceled); n > 0 {
		if im.table.Cancels.Bytes+n*state.CancelBytesExtra > cancelBytesMax {
			return errCancels
		}
		if err := im.reserve(n * cancelMemoryBytes); err != nil {
			return err
		}
	}
	for _, r := range m.Released {
		ops.Released(state.Mark{Below: core.Offset(min(r.BelowOffset, end)), UpTo: positionOf(r.UpTo)})
	}
	return nil
}

func (im *importer) replaceSchedules(ops *state.Ops, wanted []proto.RecurringSchedule, target *core.Topic) *proto.Error {
	if err := checkImportedSchedules(wanted, target); err != nil {
		return err
	}
	kept, growth := map[*state.Recurring]bool{}, 0
	policy := access.Of(im.Shard.Ports.View())
	for _, s := range wanted {
		s.Creator = policy.Adopt(s.Creator)
		var stored, set state.Ops
		old := im.table.Schedule(s.Name)
		if kept[old] = true; old != nil {
			stored.Set(old.RecurringSchedule, false)
		} else {
			growth += scheduleMemoryBytes
		}
		if old != nil && access.ForeignCreator(old.Creator) == s.Creator { // deleting an adopted creator must not mark it again
			s.Creator = old.Creator
		}
		if sameTimes(&s, old) { // a slower mirror must not bring back a run that has happened
			s.Message.DueMs = max(s.Message.DueMs, old.Message.DueMs)
		}
		if set.Set(s, false); !slices.Equal(set, stored) {
			*ops, growth = append(*ops, set...), growth+2*(len(set)-len(stored))
		}
	}
	if growth > 0 {
		if err := im.reserve(growth); err != nil {
			return err
		}
	}
	for _, old := range im.table.Schedules {
		if !kept[old] {
			ops.Set(proto.RecurringSchedule{Name: old.Name}, true)
			im.Shard.Ports.Log.Warn("removing a cron schedule that the mirror's source lacks", "topic", target.Name, "schedule", old.Name,
				"cron", old.Cron, "time_zone", old.TimeZone, "catch_up", old.CatchUp.String(), "partition", old.Message.Partition)
		}
	}
	return nil
}
