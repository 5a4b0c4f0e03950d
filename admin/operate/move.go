package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Move is a change to one partition's offset.
type Move struct {
	Partition uint32 `json:"partition"`
	From      int64  `json:"from" doc:"The previous offset, or -1 if the group had not committed one."`
	To        int64  `json:"to"`
}

// Seek resets a group's offsets in a topic.
type Seek struct {
	Group, Topic string
	Partition    int64     // or AllPartitions
	To           *Position // if nil, Shift is used
	Shift        int64
	Queue        bool // the group is a queue group
	Force        bool // remove the members
	Execute      bool
}

// Run returns the offset changes, and applies them if Execute is set. It creates the group if it
// does not exist.
func (s Seek) Run(ctx context.Context, a *pulsemq.Admin) ([]Move, error) {
	moves, err := s.try(ctx, a)
	if s.To != nil && errors.Is(err, pulsemq.ErrOffsetOutOfRange) { // retention has just moved the start
		return s.try(ctx, a)
	}
	return moves, err
}

func (s Seek) try(ctx context.Context, a *pulsemq.Admin) ([]Move, error) {
	partitions, err := partitionsOf(ctx, a, s.Topic, s.Partition)
	if err != nil {
		return nil, err
	}
	offsets, err := a.GroupOffsetsIn(ctx, s.Group, s.Topic)
	if err != nil {
		return nil, err
	}
	committed, targets := map[uint32]int64{}, map[uint32]int64{}
	for _, o := range offsets {
		if o.Committed >= 0 {
			committed[o.Partition] = o.Committed
		}
	}
	if s.To != nil {
		if targets, err = s.To.resolve(ctx, a, s.Topic, partitions); err != nil {
			return nil, err
		}
	}
	if s.Queue {
		if err := s.checkConsumed(ctx, a); err != nil {
			return nil, err
		}
	}
	moves := []Move{}
	for _, p := range partitions {
		before, has := committed[p.Number]
		switch {
		case !has && s.To == nil:
			continue // there is nothing to shift
		case !has:
			before = -1
		case s.To == nil:
			targets[p.Number] = before + min(max(s.Shift, p.LogStartOffset-before),
				max(p.HighWatermark, min(before, p.ActualHighWatermark))-before)
		}
		moves = append(moves, Move{p.Number, before, targets[p.Number]})
	}
	if s.Execute && len(moves) > 0 {
		reset := a.SeekGroup
		if s.Queue && s.To != nil && s.To.kind == positionEnd { // the caller has asked to drop every job
			reset = a.PurgeQueue
		}
		err = reset(ctx, s.Group, s.Topic, targets, s.Force)
	}
	return moves, err
}

// checkConsumed returns an error if the queue group doesn't consume the topic. An offset alone would not attach the
// group, so retention could delete its unfinished jobs.
func (s Seek) checkConsumed(ctx context.Context, a *pulsemq.Admin) error {
	a = a.Partial() // resetting one partition must work while another is offline
	partitions, err := a.DescribeQueueIn(ctx, s.Group, s.Topic)
	if err != nil || slices.ContainsFunc(partitions, func(p pulsemq.QueuePartition) bool { return p.Topic == s.Topic }) {
		return err
	}
	return cmp.Or[error](a.Missing(), pulsemq.ErrInvalidRequest.Errorf(
		"queue group %q does not consume topic %s: add it first with pulsectl queue create %[2]s --group %[1]q", s.Group, s.Topic))
}

// Trim returns how each partition's start offset changes if the records before a position are
// deleted, and deletes them if execute is set. On error, it returns the changes already made.
func Trim(ctx context.Context, a *pulsemq.Admin, topic string, partition int64, before Position,
	execute bool) ([]Move, error) {
	partitions, err := partitionsOf(ctx, a, topic, partition)
	if err != nil {
		return nil, err
	}
	for _, p := range partitions {
		// A Unix time without its @ must not delete everything.
		if offset, is := before.Offset(); is && offset > p.HighWatermark {
			return nil, Inputf("offset %d is past the end of partition %d, which ends at offset %d", offset, p.Number,
				p.HighWatermark)
		}
	}
	targets, err := before.resolve(ctx, a, topic, partitions)
	if err != nil {
		return nil, err
	}
	var moves []Move
	for _, p := range partitions {
		move := Move{p.Number, p.LogStartOffset, targets[p.Number]}
		end := move.To
		if offset, is := before.Offset(); is {
			end = min(end, offset) // before the log start, a trim deletes expired messages
		}
		if execute && end > 0 {
			if _, err := a.DeleteRecords(ctx, topic, p.Number, end); err != nil {
				return moves, fmt.Errorf("partition %d: %w; %d messages were already deleted from other partitions",
					p.Number, err, Distance(moves))
			}
		}
		moves = append(moves, move)
	}
	return moves, nil
}

// Distance returns the total number of offsets that the moves span.
func Distance(moves []Move) (sum int64) {
	for _, m := range moves {
		sum += m.To - m.From
	}
	return sum
}

// resolve finds the position in each partition, clamped to the partition's range. It rejects an
// offset that is probably a Unix time, which would skip every message.
func (p Position) resolve(ctx context.Context, a *pulsemq.Admin, topic string,
	partitions []pulsemq.PartitionDescription) (map[uint32]int64, error) {
	if p.offset >= UnixSecondsMin && !slices.ContainsFunc(partitions,
		func(d pulsemq.PartitionDescription) bool { return d.ActualHighWatermark >= p.offset }) {
		return nil, Inputf("offset %d is past the end of every partition; for a Unix time, use @%[1]d", p.offset)
	}
	var timed []pulsemq.PartitionOffset
	if p.kind == positionMoment {
		var err error
		if timed, err = a.ListOffsets(ctx, topic, p.Spec()); err != nil {
			return nil, err
		}
	}
	offsets := map[uint32]int64{}
	for _, d := range partitions {
		offset := d.HighWatermark
		switch {
		case p.kind == positionStart, p.kind == positionOffset:
			offset = p.offset
		case int(d.Number) >= len(timed):
		case timed[d.Number].Err != nil:
			return nil, fmt.Errorf("partition %d: %w", d.Number, timed[d.Number].Err)
		case timed[d.Number].Found():
			offset = timed[d.Number].Offset
		}
		offsets[d.Number] = min(max(offset, d.LogStartOffset), d.ActualHighWatermark)
	}
	return offsets, nil
}
