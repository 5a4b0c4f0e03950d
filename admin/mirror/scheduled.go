package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/admin/jobstate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// canceledMax is about how many of a topic's canceled messages may wait for a checkpoint.
	canceledMax = 100_000
	// scheduledTime is how long a round copies a topic's scheduled messages, or waits for them. The next round
	// continues. comparisonTime is the same for finding the canceled ones.
	scheduledTime  = 2 * time.Second
	comparisonTime = 200 * time.Millisecond
	transitPoll    = 5 * time.Millisecond
)

var (
	errStillCopying = errors.New("some have not been copied yet")
	errInTransit    = errors.New("some are due at the source, but have not reached the topic there")
)

// scheduledCopy is the progress of a topic's scheduled messages. The source forgets a cancellation within
// seconds, so the mirror finds the canceled messages by comparing the two clusters' lists.
type scheduledCopy struct {
	cleared     bool // see clearScheduled
	replaceable bool // see protectOwn

	end int64 // the destination has the messages below this offset

	compared  int64 // the source's CancelVersion at the start of the last complete comparison
	comparing int64 // and at the start of the current one
	cursor    proto.ScheduledPosition
	canceled  map[proto.ScheduledPosition]bool // found, but not removed yet

	written []byte // the last request of writeScheduled
}

// scheduleTopic is a schedule topic in both clusters.
type scheduleTopic struct {
	*scheduledCopy
	from, to jobstate.Partition
	sourceID pulsemq.TopicID
	final    bool // a promotion needs everything, however long that takes
	users    bool // the destination gets the source's users
}

// copyScheduled copies the new scheduled messages, and adds the other changes to the checkpoint.
func (r *stateReader) copyScheduled(ctx context.Context, topics []*topic) error {
	request, cancel := r.request(ctx)
	locations, err := r.source.scheduleTopics(request, topics)
	if cancel(); err != nil {
		return err
	}
	r.checkpoint.scheduled = map[*topic]*proto.ImportScheduledRequest{}
	return inParallel(parallelMax, topics, func(t *topic) error {
		at, found := locations[t.name]
		if !found {
			return scheduledError(t, r.clearScheduled(ctx, t))
		}
		if err := r.protectOwn(ctx, t, at); err != nil {
			return scheduledError(t, err)
		}
		s := scheduleTopic{&t.scheduled, r.atSource(at), r.scheduleTopicOf(t), at.id, r.mode == modePromote, r.options.Users}
		changes, err := s.update(ctx)
		if err != nil {
			return scheduledError(t, err)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.checkpoint.scheduled[t] = changes
		return nil
	})
}

// scheduledAtDestination returns the summary of a mirror's schedule topic, without creating that topic.
func (m *Mirror) scheduledAtDestination(ctx context.Context, t *topic) (*proto.ExportScheduledResponse, error) {
	ctx, cancel := m.request(ctx)
	defer cancel()
	if _, err := m.admin.DescribeTopic(ctx, proto.ScheduleTopic(t.name)); errors.Is(err, pulsemq.ErrUnknownTopic) {
		return new(proto.ExportScheduledResponse), nil
	} else if err != nil {
		return nil, err
	}
	return summaryOf(ctx, m.scheduleTopicOf(t))
}

func (m *Mirror) scheduleTopicOf(t *topic) jobstate.Partition {
	return m.atDestination(partitionKey{topic: proto.ScheduleTopic(t.name)})
}

func scheduledError(t *topic, err error) error {
	if err == nil {
		return nil
	}
	if lasting(err) { // the topic may have been promoted
		t.stale.Store(true)
	}
	return fmt.Errorf("the scheduled messages of topic %s: %w", core.Quote(t.name), err)
}

func exportScheduled(ctx context.Context, p jobstate.Partition, s proto.ScheduledSelection,
	positionsOnly bool) (*proto.ExportScheduledResponse, error) {
	response := new(proto.ExportScheduledResponse)
	return response, p.Call(ctx, func(id pulsemq.TopicID) proto.Message {
		return &proto.ExportScheduledRequest{TopicID: id, Selection: s, PositionsOnly: positionsOnly}
	}, response)
}

func summaryOf(ctx context.Context, p jobstate.Partition) (*proto.ExportScheduledResponse, error) {
	return exportScheduled(ctx, p, proto.ScheduledSelection{}, false)
}

func importScheduled(ctx context.Context, p jobstate.Partition, request proto.ImportScheduledRequest) error {
	return p.Call(ctx, func(id pulsemq.TopicID) proto.Message {
		attempt := request
		attempt.TopicID = id
		return &attempt
	}, new(proto.ImportScheduledResponse))
}

// update returns the changes that end messages. By then, each message that the source had at the start has been
// copied or canceled, or is in the source's topic.
func (s *scheduleTopic) update(ctx context.Context) (*proto.ImportScheduledRequest, error) {
	summary, err := summaryOf(ctx, s.from)
	if err == nil && (summary.EndOffset != s.end || summary.CancelVersion != s.compared) {
		if err = s.copyNew(ctx, summary.EndOffset); err == nil {
			err = s.findCanceled(ctx, summary)
		}
		if err == nil { // the pages lack the messages that have come due meanwhile
			summary, err = summaryOf(ctx, s.from)
		}
	}
	for now, began := summary, time.Now(); err == nil && now.TransitFrom < summary.TransitEnd; {
		if core.Sleep(ctx, transitPoll); time.Since(began) > scheduledTime {
			return nil, errInTransit
		}
		now, err = summaryOf(ctx, s.from)
	}
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(s.canceled, func(p proto.ScheduledPosition, _ bool) bool { return released(summary, p) })
	schedules := slices.Clone(summary.Schedules)
	for i := range schedules {
		if creator := &schedules[i].Creator; s.users {
			*creator = access.UnmarkStopped(*creator)
		} else { // otherwise the schedules would stop after a promotion, as if their creators had been deleted
			*creator = access.ForeignCreator(*creator)
		}
	}
	return &proto.ImportScheduledRequest{SourceID: s.sourceID, Released: summary.Released, Schedules: schedules,
		Canceled: slices.Collect(maps.Keys(s.canceled))}, nil
}

// copyNew copies the messages below an offset. The destination stores the progress, and accepts each page once.
func (s *scheduleTopic) copyNew(ctx context.Context, end int64) error {
	for began := time.Now(); s.end != end; {
		stored, err := summaryOf(ctx, s.to)
		if err != nil {
			return err
		}
		next := stored.Copy
		if next.BelowOffset > end { // another mirror is faster, or else the source's offsets will be reused
			if now, err := summaryOf(ctx, s.from); err != nil {
				return err
			} else if now.EndOffset < next.BelowOffset {
				return permanent{errors.New("the source has lost some that were copied; the destination may have their only copy, so back up the topic before you delete it there to copy it again")}
			}
		}
		switch {
		case next.FromOffset >= end:
			s.end = end
			return nil
		case !s.final && time.Since(began) > scheduledTime:
			return errStillCopying
		case next.FromOffset == next.BelowOffset:
			next.BelowOffset = end
		}
		if err := s.copyPage(ctx, next); err != nil && !errors.Is(err, pulsemq.ErrStaleEpoch) {
			return err
		}
	}
	return nil
}

func (s *scheduleTopic) copyPage(ctx context.Context, selection proto.ScheduledSelection) error {
	page, err := exportScheduled(ctx, s.from, selection, false)
	block, checksum := page.Block, proto.CRC(page.Block)
	for start := 0; err == nil && (start == 0 || start < len(block)); start += jobstate.PieceBytesMax {
		err = importScheduled(ctx, s.to, proto.ImportScheduledRequest{SourceID: s.sourceID, Page: &proto.ScheduledPage{
			Selection: selection, More: page.More, Last: page.Last, BlockBytes: uint32(len(block)), BlockChecksum: checksum,
			PieceStart: uint32(start), Piece: block[start:min(len(block), start+jobstate.PieceBytesMax)]}})
	}
	return err
}

// findCanceled continues the search for messages that only the destination has.
func (s *scheduleTopic) findCanceled(ctx context.Context, summary *proto.ExportScheduledResponse) error {
	if s.canceled == nil {
		s.canceled = map[proto.ScheduledPosition]bool{}
	}
	for began := time.Now(); s.compared != summary.CancelVersion &&
		(s.final || time.Since(began) < comparisonTime && len(s.canceled) < canceledMax); {
		if s.cursor == (proto.ScheduledPosition{}) {
			s.comparing = summary.CancelVersion
		}
		selection := proto.ScheduledSelection{BelowOffset: s.end, After: s.cursor}
		stored, storedErr := exportScheduled(ctx, s.to, selection, true)
		source, sourceErr := exportScheduled(ctx, s.from, selection, true)
		if err := cmp.Or(storedErr, sourceErr); err != nil {
			return err
		}
		for _, p := range stored.Positions {
			_, pending := slices.BinarySearchFunc(source.Positions, p, comparePositions)
			if !pending && (!source.More || comparePositions(p, source.Last) <= 0) && !released(summary, p) {
				s.canceled[p] = true
			}
		}
		switch {
		case source.More && (!stored.More || comparePositions(source.Last, stored.Last) < 0):
			s.cursor = source.Last
		case stored.More:
			s.cursor = stored.Last
		default:
			s.cursor, s.compared = proto.ScheduledPosition{}, s.comparing
		}
	}
	return nil
}

func comparePositions(a, b proto.ScheduledPosition) int {
	return cmp.Or(cmp.Compare(a.DueMs, b.DueMs), cmp.Compare(a.Offset, b.Offset))
}

func released(summary *proto.ExportScheduledResponse, p proto.ScheduledPosition) bool {
	return slices.ContainsFunc(summary.Released, func(m proto.ScheduledMark) bool {
		return p.Offset < m.BelowOffset && comparePositions(p, m.UpTo) <= 0
	})
}

// writeScheduled removes the messages that the source has delivered or canceled, and updates the cron schedules.
func (m *Mirror) writeScheduled(ctx context.Context, t *topic, changes *proto.ImportScheduledRequest) error {
	s, request := &t.scheduled, *changes
	for left := changes.Canceled; m.isMirroring(t); {
		n := min(len(left), proto.CancelMatchesMax)
		request.Canceled, left = left[:n], left[n:]
		if encoded := request.AppendTo(nil); !bytes.Equal(encoded, s.written) {
			if err := importScheduled(ctx, m.scheduleTopicOf(t), request); err != nil {
				return scheduledError(t, err)
			}
			s.written = encoded
		}
		for _, p := range request.Canceled {
			delete(s.canceled, p)
		}
		if len(left) == 0 {
			break
		}
	}
	return nil
}
