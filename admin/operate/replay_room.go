package operate

import (
	"context"
	"errors"
	"fmt"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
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
	measured   time.Time
	slowest    groupProgress // the group that has that job; its name is empty if the caller sees no group
	full       bool          // it admits no more messages, so that they stay in order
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
	if settingOf(d, proto.TopicConfigRetentionUnfinished) == "reject-producers" ||
		settingOf(d, proto.TopicConfigCleanupPolicy) == "compact" {
		return 0
	}
	return retentionBytes(d)
}

// fits leaves a quarter of the limit for producers.
func (g *partitionGuard) fits(m *pulsemq.Message) bool {
	noQueue := g.room.slowest.Group == "" && m.ReplayGroup == ""
	return noQueue || g.room.backlog == 0 || g.room.backlog+int64(batchBytes(m)) <= g.to.sizeLimit/4*3
}

// mustMeasure reports whether checkRoom needs a new measurement. A dry run changes nothing, so it takes only one.
func (g *partitionGuard) mustMeasure(m *pulsemq.Message) bool {
	return g.to.sizeLimit > 0 && !g.room.full && (g.room.measured.IsZero() ||
		g.replay.options.Execute && (!g.fits(m) || time.Since(g.room.measured) > backlogAgeMax))
}

// checkRoom returns why a message doesn't fit, or "". It waits while workers are busy with the backlog.
func (g *partitionGuard) checkRoom(ctx context.Context, m *pulsemq.Message) (objection string, err error) {
	o, room := &g.replay.options, &g.room
	if g.mustMeasure(m) {
		err = g.measure(ctx)
	}
	var watch stallWatch
	for err == nil && !room.full && g.to.sizeLimit > 0 && !g.fits(m) {
		room.full = o.noWait || !room.hadWorkers || watch.stalled(room.slowest, time.Now(), o.Timeout)
		if room.full || !o.Execute {
			break
		}
		g.keys.check = 0 // new values may arrive meanwhile
		if err = sleep(ctx, backlogPollTime); err == nil {
			err = g.measure(ctx)
		}
	}
	if !room.full {
		return "", err
	}
	objection = fmt.Sprintf("would bring topic %s close to retention.bytes, which deletes unfinished jobs; ", g.topic)
	if room.slowest.Group != "" {
		return objection + fmt.Sprintf("try again when the workers of group %q have caught up, or raise that limit", room.slowest.Group), nil
	}
	if r := g.replay; !r.done.UnsafeToRepeat { // this reason replaces any other, which may suggest another run
		r.done.UnsafeToRepeat, r.done.Problem, r.blockedBy = true, "", nil
	}
	return objection + "measuring the backlog needs the see permission on the topic's queue groups, and repeating the replay without it can delete jobs", nil
}

// countWorkers updates the slowest group's member count, because the list of groups is read only once.
func (g *partitionGuard) countWorkers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, g.replay.options.Timeout)
	defer cancel()
	room := &g.room
	if d, err := g.replay.client.Admin().DescribeGroup(ctx, room.slowest.Group); err == nil { // otherwise the list's count applies
		room.slowest.Members = len(d.Members)
	}
	room.hadWorkers = room.hadWorkers || room.slowest.Members > 0
}

// measure updates the backlog. If the caller sees no group, all of the replay's messages keep counting.
func (g *partitionGuard) measure(ctx context.Context) error {
	groups, err := g.groups(ctx)
	if g.room.measured = time.Now(); len(groups) == 0 {
		return err
	}
	g.room.slowest = groups[0]
	for _, group := range groups {
		if group.oldest < g.room.slowest.oldest {
			g.room.slowest = group
		}
	}
	g.countWorkers(ctx)
	p, err := g.describe(ctx)
	if err != nil {
		return err
	}
	from := min(max(g.room.slowest.oldest, p.LogStartOffset), p.HighWatermark)
	sampled, err := g.sampleBytes(ctx, from, p.HighWatermark)
	if errors.Is(err, pulsemq.ErrNotAllowed) || errors.Is(err, pulsemq.ErrOffsetOutOfRange) || errors.Is(err, pulsemq.ErrCorruptRecord) {
		share := float64(p.HighWatermark-from) / float64(max(1, p.HighWatermark-p.LogStartOffset))
		sampled, err = int64(share*float64(p.SizeBytes)), nil
	}
	g.room.backlog, g.room.measured = sampled, time.Now()
	return err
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
