package intent

import (
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
)

// marker is a marker that is waiting to be appended or committed.
type marker struct {
	format.Marker
	state   *State
	gap     bool        // an empty batch is to precede it if it ends a run
	request port.Caller // the request that it completes, or zero

	endsRun  bool
	reserved []core.IntentID // the staged offsets and reserved jobs that it ends
}

// Message handles mail.MessageEndIntents. It responds once all markers are committed.
func (s *State) Message(r *mail.Message) {
	if !s.Shard.HasView() { // this node is starting, so the coordinator must resend the request
		s.Shard.RespondToRPC(r.From, r.RequestID, mail.Message{Code: proto.CodeNotLeader})
		return
	}
	key := port.CallerOf(r)
	if s.requests[key] || len(s.requests) >= markerRequestsMax {
		return
	}
	decisions, ok := mail.ParseDecisions(r.Body)
	if !ok || len(decisions) == 0 {
		s.Shard.RespondToRPC(r.From, r.RequestID, mail.Message{Code: proto.CodeInvalidRequest})
		return
	}
	s.requests[key] = true
	for i, d := range decisions {
		for rest, more := d.Intents, true; more; {
			n := min(len(rest), intentsPerMarkerMax)
			m := &marker{state: s, gap: d.Gap, Marker: format.Marker{Commit: d.Commit, Intents: rest[:n]}}
			if rest, more = rest[n:], n < len(rest); !more && i == len(decisions)-1 {
				m.request = key
			}
			s.write(m)
		}
	}
}

// write appends a marker now if it can, and otherwise in a later turn.
func (s *State) write(m *marker) {
	s.unwritten.Push(m)
	if s.unwritten.Len() == 1 && s.append(m) == nil {
		s.unwritten.Pop()
		return
	}
	s.scheduleFlush()
}

func (s *State) scheduleFlush() {
	if !s.dirty {
		s.dirty, s.shared.due = true, true
		s.shared.dirty = append(s.shared.dirty, s)
	}
}

// flush appends the delayed markers, and the marker that this turn's writes are waiting for.
func (s *State) flush() {
	for s.unwritten.Len() > 0 && s.append(*s.unwritten.Front()) == nil {
		s.unwritten.Pop()
	}
	s.unwritten.Shrink()
	if len(s.unsynced) == 0 || s.append(&marker{state: s}) != nil {
		return
	}
	for _, w := range s.unsynced {
		s.Commits.Wait(0, port.CommitDurable, w)
	}
	s.unsynced = nil
}

// awaitQuorumSync reports whether the topic's replicas acknowledge entries without an fsync. If so,
// it makes w wait for a marker, which they do fsync. That marker's commit also confirms the leader.
func (s *State) awaitQuorumSync(w *waiter) bool {
	if s.Shard.Options.Cluster == nil || s.Topic.Config.Durability == core.DurabilitySync {
		return false
	}
	s.unsynced = append(s.unsynced, w)
	s.scheduleFlush()
	return true
}

// append appends a marker and ends its intents. After an error, the call may be repeated.
func (s *State) append(m *marker) error {
	// A marker's ranges and stable offset would ignore the batches that this leader has lost. Healthy
	// replicas still have those batches, and rely on the marker to hide them.
	if s.host.MayLackEntries() && s.mayHandOver() {
		return errAwaitingHandover
	}
	ended := s.openAmong(m.Intents)
	m.endsRun = slices.ContainsFunc(ended, func(in *intent) bool { return in.Kind == core.IntentRun })
	if m.gap && m.endsRun {
		if err := s.appendGap(); errors.Is(err, segment.ErrStoreBusy) {
			return err
		}
		m.gap = false // after any other error, such as a full disk, the marker goes without it
	}
	s.describe(m, ended)
	index, err := s.Replica.AppendControl(format.FrameMarker, m.Append(nil), core.DurabilitySync)
	if err != nil {
		return err
	}
	s.Activate(s.Replica.LogEndOffset())
	if m.endsRun {
		s.readLimits.Push(s.oldestRun())
		if oldest := s.runs.Front().Value.(*intent); slices.Contains(ended, oldest) {
			s.startCatchUp(oldest)
		}
	}
	s.Commits.Wait(index, port.CommitDurable, m)
	for _, in := range ended {
		if s.remove(in, m.Commit); in.Kind != core.IntentRun {
			m.reserved = append(m.reserved, in.ID)
		}
	}
	for _, in := range ended {
		in.close(errEnded)
	}
	return nil
}

var (
	errEnded            = mail.JoinRejected.Err()
	errAwaitingHandover = errors.New("the log is corrupt, and a healthy replica may still take over")
)

// openAmong returns the open intents that a list names, each once.
func (s *State) openAmong(ids []core.IntentID) (open []*intent) {
	for _, id := range ids {
		if in := s.byID[id]; in != nil && !in.ending {
			in.ending, open = true, append(open, in)
		}
	}
	for _, in := range open {
		in.ending = false
	}
	return open
}

// appendGap appends an empty batch of one offset. A marker takes one offset in Kafka, and some of
// its clients depend on that.
func (s *State) appendGap() error {
	base, err := s.Append(proto.AppendEmptyBatch(nil, 0, 1, 0), port.AppendOptions{Heap: true,
		Append: func(batch proto.Batch, e *segment.Entry) (core.Offset, error) {
			e.MaxTimestamp = format.TimestampNone
			return s.Replica.Append(batch, e)
		}})
	if err == nil {
		s.skipMarker(base, base+1)
	}
	return err
}

// describe fills in a marker's ranges, and the stable offset and gap that follow it. It
// does not change the state, because the log may still reject the marker.
func (s *State) describe(m *marker, ended []*intent) {
	m.Aborted, m.Marker.Committed = nil, nil
	end, tail := s.Replica.LogEndOffset(), s.tail
	tail.skip(end, end)
	for _, in := range ended {
		if in.ending = true; in.Kind == core.IntentRun {
			m.AddRun(in.offsets())
		}
	}
	committedEnd := core.Offset(0)
	e := s.runs.Front()
	for ; e != nil && e.Value.(*intent).ending; e = e.Next() {
		in := e.Value.(*intent)
		if committedEnd = max(committedEnd, in.committedEnd); m.Commit {
			committedEnd = max(committedEnd, in.next)
		}
	}
	if e == nil {
		m.Stable, m.GapStart = end, max(committedEnd, tail.committedEnd)
	} else {
		oldest := e.Value.(*intent)
		m.Stable, m.GapStart = oldest.first, min(oldest.first, max(committedEnd, oldest.committedEnd))
	}
	for _, in := range ended {
		in.ending = false
	}
}

// Committed lets readers and the holder see the outcome. The partition wakes its readers afterward.
func (m *marker) Committed() {
	s := m.state
	if m.endsRun {
		s.readLimits.Pop()
		s.readLimits.Shrink()
	}
	s.apply(&m.Marker, m.reserved)
	m.respond(proto.CodeNone)
}

// Failed tells the coordinator to send the marker again.
func (m *marker) Failed(err *proto.Error) { m.respond(err.Code) }

func (m *marker) respond(code proto.Code) {
	if s := m.state; s.requests[m.request] {
		delete(s.requests, m.request)
		s.Shard.RespondToRPC(m.request.From, m.request.RequestID, mail.Message{Code: code})
	}
}
