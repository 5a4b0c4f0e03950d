package backup

import (
	"context"
	"errors"
	"math"
	"slices"
	"sort"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// message.ttl.ms and dedup.window.ms count from when the broker stored a message. A message's timestamp can't
// replace that time, because producers choose it. A backup therefore asks the broker for offsets by append time.

const (
	// appendTimeSteps is the number of steps into which the append times divide a TTL or a deduplication window.
	appendTimeSteps   = 100
	appendTimeStepMin = time.Second
)

// AppendTime says that the source had stored the offsets below Next by some time.
type AppendTime struct {
	Next int64     `json:"next"`
	By   time.Time `json:"by"`
}

// messageConfig returns the topic's TTL and deduplication window.
func (t *Topic) messageConfig() core.MessageConfig {
	// The other settings can't hide these two, even if they are invalid.
	config, _ := core.ParseTopicConfig(t.Settings, new(core.Config).TopicDefaults())
	return config.Message
}

// storedBy returns a time by which the source had stored a record.
func (t *Topic) storedBy(number uint32, r *proto.Record) time.Time {
	times := t.Partitions[number].AppendTimes
	if i := sort.Search(len(times), func(i int) bool { return times[i].Next > r.Offset }); i < len(times) {
		return times[i].By
	}
	return time.UnixMilli(max(t.Time.UnixMilli(), r.Timestamp)) // the record can be newer than the start of its run
}

// rememberedFrom returns the first offset whose deduplication ID is known to be within the window at some time.
func (t *Topic) rememberedFrom(number uint32, now time.Time) int64 {
	p, window := &t.Partitions[number], t.messageConfig().DedupWindow
	from := int64(0)
	for _, at := range p.AppendTimes {
		if p.Attributes && window > 0 && now.Sub(at.By) < window {
			return from
		}
		from = at.Next
	}
	return p.Next
}

// appendTimeSearch finds the append times of one partition.
type appendTimeSearch struct {
	now    time.Time
	limits []time.Duration // the ages at which something ends
	// lookUp returns an offset below which all records were stored before a time.
	lookUp func(time.Time) (int64, error)
	found  []AppendTime
}

// noteAppendTimes extends a partition's append times to the end of its copy.
func (j *Job) noteAppendTimes(ctx context.Context, t *Topic, number uint32) error {
	p, config := &t.Partitions[number], t.messageConfig()
	s := appendTimeSearch{now: time.Now().UTC(), found: slices.Clone(p.AppendTimes),
		lookUp: func(at time.Time) (int64, error) { return j.offsetAt(ctx, t.Name, number, at) }}
	if config.TTL != core.DurationUnlimited {
		s.limits = append(s.limits, config.TTL)
	}
	if p.Attributes && config.DedupWindow > 0 {
		s.limits = append(s.limits, config.DedupWindow)
	}
	if len(s.limits) == 0 || p.Records == 0 {
		return nil
	}
	switch err := s.extend(p.Next); {
	case errors.Is(err, pulsemq.ErrInvalidRequest):
		t.warn("the broker is too old to report when it stored each message, so a restore counts message.ttl.ms from this backup and forgets deduplication IDs")
	case err != nil:
		return err
	default:
		p.AppendTimes = s.thinned()
	}
	return nil
}

// extend adds the append times of the offsets below next.
func (s *appendTimeSearch) extend(next int64) error {
	// The search begins well before the longest limit, so that the oldest records don't count as younger.
	known := AppendTime{By: s.now.Add(-2 * slices.Max(s.limits))}
	if n := len(s.found); n > 0 {
		known.Next = s.found[n-1].Next
	}
	return s.divide(known, AppendTime{next, s.now})
}

// divide adds the append times of the offsets between two that are known.
func (s *appendTimeSearch) divide(from, to AppendTime) error {
	if from.Next >= to.Next {
		return nil
	}
	if to.By.Sub(from.By) <= s.step(to.By) {
		s.found = append(s.found, to)
		return nil
	}
	middle := AppendTime{By: from.By.Add(to.By.Sub(from.By) / 2)}
	offset, err := s.lookUp(middle.By)
	if err != nil {
		return err
	}
	middle.Next = min(max(offset, from.Next), to.Next)
	if err := s.divide(from, middle); err != nil {
		return err
	}
	return s.divide(middle, to)
}

// step returns the precision that an append time needs. Any will do once all limits have passed.
func (s *appendTimeSearch) step(at time.Time) time.Duration {
	step := time.Duration(math.MaxInt64)
	for _, limit := range s.limits {
		if s.now.Sub(at) < limit {
			step = min(step, max(appendTimeStepMin, limit/appendTimeSteps))
		}
	}
	return step
}

// thinned returns the append times without those that have become more precise than they need to be.
func (s *appendTimeSearch) thinned() (kept []AppendTime) {
	var previous time.Time
	for i, at := range s.found {
		if i+1 == len(s.found) || s.found[i+1].By.Sub(previous) > s.step(s.found[i+1].By) {
			kept, previous = append(kept, at), at.By
		}
	}
	return kept
}

// offsetAt returns an offset below which all of a partition's records were stored before a time.
func (j *Job) offsetAt(ctx context.Context, topic string, number uint32, at time.Time) (int64, error) {
	return retryWithin(ctx, j, func(ctx context.Context) (int64, error) {
		var response proto.ListOffsetsResponse
		err := j.Client.Admin().CallLeader(ctx, topic, number, func(id pulsemq.TopicID) proto.Message {
			return &proto.ListOffsetsRequest{Items: []proto.ListOffsetsItem{
				{TopicID: id, Partition: number, LeaderEpoch: -1, Kind: proto.OffsetKindAppendTime, TimestampMs: at.UnixMilli()},
				{TopicID: id, Partition: number, LeaderEpoch: -1, Kind: proto.OffsetKindEarliest}}}
		}, &response)
		if err != nil {
			return 0, err
		}
		if len(response.Items) != 2 {
			return 0, pulsemq.ErrInternal.Errorf("the broker returned %d offsets instead of 2", len(response.Items))
		}
		found, earliest := &response.Items[0], &response.Items[1]
		if found.Offset <= earliest.Offset { // the ages of deleted records are unknown, and the backup may have them
			found.Offset = 0
		}
		return found.Offset, errors.Join(found.Error.Err(), earliest.Error.Err())
	})
}
