package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// backlogAgeMax is how long a replay relies on a measurement, although producers may add to the backlog.
	backlogAgeMax = 5 * time.Second
	// backlogReadsMax limits the reads from which a backlog's size is estimated.
	backlogReadsMax = 32
	// batchOverheadBytes is the most that the log adds to a batch.
	batchOverheadBytes = 64
	// backlogPollTime is how often a replay measures a backlog while it waits for workers.
	backlogPollTime = 500 * time.Millisecond
	// slowJobWaitMax is how long a replay waits for the oldest job of a group whose workers are busy.
	slowJobWaitMax = 10 * time.Minute
)

// partitionRoom compares a partition's backlog with retention.bytes.
type partitionRoom struct {
	backlog    int64 // the estimated bytes from the oldest unfinished job on, including the admitted messages
	ceiling    int64 // the backlog up to which the replay may fill the partition
	measured   time.Time
	slowest    groupProgress // the group that has that job; its name is empty if there is no queue group
	abandoned  []string      // groups that the backlog leaves out; see dropAbandoned
	full       bool          // it admits no more messages, so that they stay in order
	rejection  string        // the broker's reason, if the broker has found it full
	hadWorkers bool          // the slowest group had workers at some measurement, so they may only be restarting
}

// stallWatch decides when a replay stops waiting for a group.
type stallWatch struct {
	last     groupProgress
	advanced time.Time // when the oldest job last finished
	active   time.Time // when the workers last had any job
}

// stalled records a measurement, and reports whether to stop waiting.
func (w *stallWatch) stalled(p groupProgress, now time.Time, timeout time.Duration) bool {
	if w.advanced.IsZero() || p.oldest > w.last.oldest {
		w.advanced, w.active = now, now
	} else if p.next > w.last.next || p.busy && p.Members > 0 {
		w.active = now
	}
	w.last = p
	return now.Sub(w.active) > timeout || now.Sub(w.advanced) > max(timeout, slowJobWaitMax)
}

// sizeLimit returns the size at which retention deletes a partition's unfinished jobs, or 0 if it never does.
func sizeLimit(d *pulsemq.TopicDescription) int64 {
	if SettingOf(d, proto.TopicConfigRetentionUnfinished) != "delete" ||
		SettingOf(d, proto.TopicConfigCleanupPolicy) == "compact" {
		return 0
	}
	return retentionBytes(d)
}

func (g *partitionGuard) fits(m *pulsemq.Message) bool {
	return g.room.slowest.Group == "" || g.room.backlog == 0 || g.room.backlog+int64(batchBytes(m)) <= g.room.ceiling
}

// setBacklog records a measurement. To leave room for producers, a replay fills three quarters of the limit, or half
// of the free room if that is more. The ceiling never rises, because the replay's own messages would raise it.
func (g *partitionGuard) setBacklog(bytes int64) {
	limit, room := g.to.sizeLimit, &g.room
	ceiling := max(limit/4*3, limit/2+bytes/2)
	room.backlog, room.ceiling, room.measured = bytes, min(ceiling, cmp.Or(room.ceiling, ceiling)), time.Now()
}

// mustMeasure reports whether checkRoom needs a new measurement. A dry run changes nothing, so it takes only one,
// unless a later message names a hidden group.
func (g *partitionGuard) mustMeasure(m *pulsemq.Message) bool {
	return g.to.sizeLimit > 0 && !g.room.full && (g.room.measured.IsZero() || g.to.hidden != nil && !g.room.slowest.hidden ||
		g.replay.options.Execute && (!g.fits(m) || time.Since(g.room.measured) > backlogAgeMax))
}

// checkRoom returns why a message doesn't fit, or "". It waits while workers are busy with the backlog.
func (g *partitionGuard) checkRoom(ctx context.Context, m *pulsemq.Message) (objection string, err error) {
	o, room := &g.replay.options, &g.room
	if room.rejection != "" {
		return room.rejection, nil
	}
	if g.mustMeasure(m) {
		err = g.measure(ctx, m)
	}
	var watch stallWatch
	for err == nil && !room.full && g.to.sizeLimit > 0 && !g.fits(m) {
		room.full = g.stopsWaiting(&watch)
		if room.full || !o.Execute {
			break
		}
		g.keys.check = 0 // new values may arrive meanwhile
		core.Sleep(ctx, backlogPollTime)
		if err = ctx.Err(); err == nil {
			err = g.measure(ctx, m)
		}
	}
	group := room.slowest.Group
	switch {
	case slices.Contains(room.abandoned, m.ReplayGroup):
		group = m.ReplayGroup
	case m.ReplayGroup == "" && len(room.abandoned) > 0: // the message is for every group
		group = room.abandoned[0]
	case !room.full:
		return "", err
	case room.slowest.hidden:
		return fmt.Sprintf("could delete unfinished jobs, because topic %s is close to retention.bytes; %s", g.topic, g.replay.deny(group)), err
	}
	return fmt.Sprintf("would bring topic %s close to retention.bytes, which deletes unfinished jobs; try again when the workers of group %q have caught up, or raise that limit",
		g.topic, group), err
}

// stopsWaiting reports whether the last measurement gives no reason to wait for room.
func (g *partitionGuard) stopsWaiting(watch *stallWatch) bool {
	o, room := &g.replay.options, &g.room
	return o.noWait || room.slowest.hidden || !room.hadWorkers || watch.stalled(room.slowest, time.Now(), o.Timeout)
}

// countWorkers updates the slowest group's member count, because the list of groups is read only once.
func (g *partitionGuard) countWorkers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, g.replay.options.Timeout)
	defer cancel()
	room := &g.room
	if room.slowest.hidden {
		return
	}
	if d, err := g.replay.client.Admin().DescribeGroup(ctx, room.slowest.Group); err == nil { // otherwise the list's count applies
		room.slowest.Members = len(d.Members)
	}
	room.hadWorkers = room.hadWorkers || room.slowest.Members > 0
}

// measure updates the backlog. It waits for an open transaction only if the transaction's size decides whether a
// message fits.
func (g *partitionGuard) measure(ctx context.Context, m *pulsemq.Message) error {
	groups, err := g.groups(ctx)
	if g.room.measured = time.Now(); len(groups) == 0 {
		return err
	}
	for _, wait := range []bool{!g.replay.options.Execute, true} {
		p, err := g.describe(ctx, wait)
		if err != nil {
			return err
		}
		counted, err := g.dropAbandoned(ctx, p, groups)
		if err != nil {
			return err
		}
		g.room.slowest = slices.MinFunc(counted, func(a, b groupProgress) int { return cmp.Compare(a.oldest, b.oldest) })
		g.countWorkers(ctx)
		backlog, err := g.bytesFrom(ctx, p, g.room.slowest.oldest)
		if err != nil || wait || p.ActualHighWatermark <= p.HighWatermark {
			g.setBacklog(backlog)
			return err
		}
		if g.setBacklog(backlog + g.unreadableBytesMax(ctx, p)); g.fits(m) {
			break
		}
	}
	return nil
}

// dropAbandoned leaves out the groups that have no workers, and whose oldest jobs retention.bytes is already deleting.
// Their backlog never shrinks, so they would block the other groups' replays forever.
func (g *partitionGuard) dropAbandoned(ctx context.Context, p *pulsemq.PartitionDescription, groups []groupProgress) ([]groupProgress, error) {
	var abandoned []string
	others := slices.DeleteFunc(slices.Clone(groups), func(q groupProgress) bool {
		is := !q.hidden && q.Members == 0 && !q.busy && p.LogStartOffset > 0 && q.oldest <= p.LogStartOffset
		if is {
			abandoned = append(abandoned, q.Group)
		}
		return is
	})
	if g.room.abandoned = nil; len(abandoned) == 0 || len(others) == 0 {
		return groups, nil
	}
	if retained, err := g.bytesFrom(ctx, p, p.LogStartOffset); err != nil || retained < g.to.sizeLimit {
		return groups, err
	}
	g.room.abandoned = abandoned
	return others, nil
}

// bytesFrom estimates the size of the readable messages from an offset on.
func (g *partitionGuard) bytesFrom(ctx context.Context, p *pulsemq.PartitionDescription, from int64) (int64, error) {
	from = min(max(from, p.LogStartOffset), p.HighWatermark)
	sampled, err := g.sampleBytes(ctx, from, p.HighWatermark)
	if errors.Is(err, pulsemq.ErrNotAllowed) || errors.Is(err, pulsemq.ErrOffsetOutOfRange) || errors.Is(err, pulsemq.ErrCorruptRecord) {
		share := float64(p.HighWatermark-from) / float64(max(1, p.HighWatermark-p.LogStartOffset))
		return int64(share * float64(p.SizeBytes)), nil
	}
	return sampled, err
}

// unreadableBytesMax bounds the size of the messages that wait for an open transaction.
func (g *partitionGuard) unreadableBytesMax(ctx context.Context, p *pulsemq.PartitionDescription) int64 {
	bytes := int64(p.SizeBytes)
	if !g.to.tiered { // otherwise, SizeBytes may lack the readable messages
		if readable, err := g.sampleBytes(ctx, p.LogStartOffset, p.HighWatermark); err == nil {
			bytes = max(0, bytes-readable)
		}
	}
	return min(bytes, (p.ActualHighWatermark-p.HighWatermark)*(int64(g.to.bytesMax)+batchOverheadBytes))
}

// sampleBytes estimates the stored size of the offsets [from, to). The partition's average would be too low if the
// newest messages, such as the replayed ones, are larger than the rest.
func (g *partitionGuard) sampleBytes(ctx context.Context, from, to int64) (total int64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, g.replay.options.Timeout)
	defer cancel()
	for reads := int64(backlogReadsMax); from < to; reads-- {
		batches, err := g.replay.client.Admin().ReadBatches(ctx, g.topic, g.number, from)
		base, next, bytes := from, from+1, int64(0)
		for err == nil && len(batches) > 0 {
			var b proto.Batch
			if b, batches, err = proto.NextBatch(batches); err == nil && b.NextOffset() > from {
				base, next = min(base, b.BaseOffset()), b.NextOffset()
				bytes += int64(len(b)) + batchOverheadBytes
			}
		}
		if err != nil {
			return 0, err
		}
		offsets := max(next-from, (to-from)/reads)
		total, from = total+bytes*offsets/(next-base), from+offsets
	}
	return total, nil
}
