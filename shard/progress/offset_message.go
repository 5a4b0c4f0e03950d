package progress

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// Coordinators query partitions on behalf of Kafka clients. An offset in a message body is
//
//	offset i64 | last epoch i32 | metadata to the end
const offsetHeadBytes = 8 + 4

func AppendOffset(offset int64, lastEpoch int32, metadata string) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, offsetHeadBytes+len(metadata)),
		uint64(offset))
	return append(binary.BigEndian.AppendUint32(b, uint32(lastEpoch)), metadata...)
}

func ParseOffset(b []byte) (offset int64, lastEpoch int32, metadata string, code proto.Code) {
	if len(b) < offsetHeadBytes || len(b) > offsetHeadBytes+core.KafkaMetadataBytesMax {
		return -1, -1, "", proto.CodeMalformedRequest
	}
	return int64(binary.BigEndian.Uint64(b)), int32(binary.BigEndian.Uint32(b[8:])),
		string(b[offsetHeadBytes:]), proto.CodeNone
}

// ListOffsets responds with this shard's partitions in which a group has a committed or
// staged offset. It adds the partitions that could not be opened, so that the request for their offsets fails.
func (m *Shard) ListOffsets(r *mail.Message, unopened []core.PartitionID) {
	query, accepted := m.AcceptQuery(r)
	if !accepted {
		return
	}
	var ids []byte
	for _, id := range unopened {
		ids = binary.BigEndian.AppendUint64(ids, uint64(id))
	}
	for _, cs := range m.logs {
		if s, _ := cs.Table.Get(r.Group); (s.Offset != -1 || cs.hasStagedOffset(r.Group)) && !cs.Retired {
			ids = binary.BigEndian.AppendUint64(ids, uint64(cs.ID))
		}
	}
	m.RespondToQuery(query, mail.Message{Body: ids})
}

// ClaimOnly is the body of a mail.MessageGetStableOffset whose client has not asked for a stable offset. The request
// then waits for a staged offset only if it has to claim the partition.
const ClaimOnly = 1

// GetOffset responds with a group's committed offset.
func (cs *Log) GetOffset(r *mail.Message) {
	stable := r.Kind == mail.MessageGetStableOffset && len(r.Body) == 0
	if (stable || cs.mustClaim(r)) && cs.hasStagedOffset(r.Group) {
		cs.delayGetOffset(*r)
		return
	}
	if cs.claimForFetch(r) {
		return
	}
	s := cs.position(r.Group)
	if stable { // consumers ask for stable offsets, and lag exporters don't
		cs.logLateStart(r.Group)
		cs.Table.SwapReported(r.Group, false)
	}
	cs.shard.RespondToRPC(r.From, r.RequestID,
		mail.Message{Body: AppendOffset(s.Offset, s.LastEpoch, s.Metadata), Records: cs.copyPermission(r.Group)})
}

// SetOffset stores a group's offset. Kafka clients may set one outside the log's range.
func (cs *Log) SetOffset(r *mail.Message) {
	m := cs.shard
	w := &offsetWrite{log: cs, caller: port.CallerOf(r)}
	w.Entry = offsetstate.Entry{Kind: offsetstate.Seek, Group: r.Group, Epoch: r.OwnerEpoch(), Time: m.StampMillis()}
	e := &w.Entry
	change, code := parseOffsetChange(r.Body)
	if change.Kind == PartitionAdded {
		cs.markAdded(r)
		return
	}
	e.Offset, e.LastEpoch, e.Metadata = change.Offset, change.LastEpoch, change.Metadata
	if change.Kind == CommitBeforeLoss {
		e.Offset = min(e.Offset, int64(cs.endOfHistory(core.Term(change.CommittedIn))))
	}
	queue := change.Kind == QueueReset
	w.Growth, w.Waiter = cs.Table.Growth(e), w
	known, _ := cs.Table.Get(r.Group)
	switch {
	case code != proto.CodeNone:
		w.respond(code)
	case known.Owner >= e.Epoch, queue && cs.hasNewerOwner(e.Group, e.Epoch):
		w.Written(nil, offsetstate.Stale)
	case queue && e.Offset >= 0 && (core.Offset(e.Offset) < cs.Replica.LogStartOffset() ||
		core.Offset(e.Offset) > cs.HighWatermark()):
		w.respond(proto.CodeOffsetOutOfRange)
	case !queue && cs.Table.Window(r.Group) != nil:
		w.respond(proto.CodeGroupKindMismatch)
	case change.Kind != MemberCommit && cs.mustDelayChange(r.Group):
		cs.delaySetOffset(*r)
	case !queue && cs.unchanged(&known, e):
		w.Written(nil, offsetstate.Done)
	case cs.Writes >= WritesMax || m.claims.Len() >= claimsMax:
		w.respond(proto.CodeOverloaded)
	case queue && e.Offset < 0:
		w.Entry, w.Growth = offsetstate.Entry{Kind: offsetstate.Delete, Group: r.Group}, 0
		cs.Write(&w.Write)
	default:
		if err := cs.checkRoom(e.Group, w.Growth); err != nil {
			w.respond(err.Code)
			return
		}
		cs.Write(&w.Write)
	}
}

// endOfHistory returns the offset at which the log continued after the core.LeaderEpochGap that follows an epoch.
func (cs *Log) endOfHistory(epoch core.Term) core.Offset {
	if _, end, ok := cs.Replica.Epochs().End(epoch+core.LeaderEpochGap/2, cs.Replica.LogEndOffset()); ok {
		return end
	}
	return cs.Replica.LogStartOffset()
}

// delaySetOffset handles a reset once the group has no intents.
func (cs *Log) delaySetOffset(r mail.Message) {
	cs.delayChange(r.Group, &r, func(err *proto.Error) {
		if err != nil {
			cs.shard.RespondToRPC(r.From, r.RequestID, mail.Message{Code: err.Code})
		} else {
			cs.SetOffset(&r)
		}
	})
}

// unchanged reports whether a commit repeats the stored one and need not be written. Idle consumers
// commit the same offsets every few seconds. A repeat is still written occasionally, because a
// recent commit keeps the group from expiring. It is also written if it overrides a staged offset.
func (cs *Log) unchanged(known *offsetstate.State, e *offsetstate.Entry) bool {
	m := cs.shard
	return known.Offset == e.Offset && known.LastEpoch == e.LastEpoch &&
		known.Metadata == e.Metadata && !cs.hasStagedOffset(e.Group) &&
		cs.Durable() && !cs.hasNewerOwner(e.Group, known.Owner) &&
		(*known == offsetstate.None || known.Deleted() && e.Offset == -1 || e.Offset != -1 &&
			m.SteadyNow()-m.SteadyOf(known.Time) < m.Options.OffsetsRetention.Milliseconds()/100)
}

// offsetWrite is an entry that a coordinator waits for.
type offsetWrite struct {
	Write
	log    *Log
	caller port.Caller
}

// Written is called once the entry is stored, and responds to the coordinator. If the entry was
// stale but has the current owner's epoch, it was a retry and counts as a success.
func (w *offsetWrite) Written(_ *Write, outcome offsetstate.Outcome) {
	if outcome == offsetstate.Done {
		w.log.shard.Counts.Commits++
	} else if now, _ := w.log.Table.Get(w.Entry.Group); now.Owner != w.Entry.Epoch {
		w.respond(proto.CodeStaleEpoch)
		return
	}
	w.respond(proto.CodeNone)
}

// Failed responds with the error for a lost entry.
func (w *offsetWrite) Failed(_ *Write, err *proto.Error) { w.respond(err.Code) }

func (w *offsetWrite) respond(code proto.Code) {
	w.log.Table.SwapReported(w.Entry.Group, false)
	response := mail.Message{Code: code}
	if !w.log.hasStagedOffset(w.Entry.Group) { // or its transaction could make a copy outdated
		response.Records = w.log.copyPermission(w.Entry.Group)
	}
	w.log.shard.RespondToRPC(w.caller.From, w.caller.RequestID, response)
}

// mustClaim reports whether a fetch has a higher owner epoch than its consumer group has here.
func (cs *Log) mustClaim(r *mail.Message) bool {
	known, _ := cs.Table.Get(r.Group)
	return r.OwnerEpoch() > max(known.Owner, 0) && cs.Table.Window(r.Group) == nil
}

// claimForFetch raises the group's owner epoch to that of the fetch, and then handles the fetch again.
// It returns false if there is no owner to fence. The group must have no staged offset, because a
// new owner epoch would discard it.
func (cs *Log) claimForFetch(r *mail.Message) bool {
	if !cs.mustClaim(r) {
		return false
	}
	fetch := *r
	w := &Write{Entry: offsetstate.Entry{Kind: offsetstate.Own, Group: r.Group, Epoch: r.OwnerEpoch()}}
	w.Growth = cs.Table.Growth(&w.Entry)
	w.Waiter = WaiterFunc(func(_ offsetstate.Outcome, err *proto.Error) {
		if err != nil {
			cs.shard.RespondToRPC(fetch.From, fetch.RequestID, mail.Message{Code: err.Code})
		} else {
			cs.GetOffset(&fetch)
		}
	})
	switch err := cs.checkRoom(r.Group, w.Growth); {
	case err != nil && err.Code == proto.CodeGroupFull: // the group has no owner here, and no room for one
		return false
	case err != nil:
		w.Waiter.Failed(w, err)
	case cs.Writes >= WritesMax || cs.shard.claims.Len() >= claimsMax:
		w.Waiter.Failed(w, ErrOverloaded)
	default:
		cs.Write(w)
	}
	return true
}
