package pulsemq

import (
	"context"
	"slices"
	"time"
)

// This file starts reading the partitions that a GroupConsumer has taken over.

// startRetry tracks the failures to take over a partition, or to look up its start offset.
type startRetry struct {
	interruption interruption
	at           time.Time // of the next attempt
	wait         waitState
}

// startError returns the error for a partition that could not start.
func startError(key partKey, err error) *PartitionError {
	e := &PartitionError{Topic: key.topic, Partition: key.number, Err: err, Stopped: true}
	e.setRecovery(recoveryFrom(err, true))
	return e
}

// reportStart reports why a partition could not start, and ends the member if it never can. The caller
// must hold the lock.
func (g *GroupConsumer) reportStart(t taking, e *PartitionError) {
	if e.Temporary() {
		var report bool
		t.retry.at, report = t.retry.interruption.fail(e.Err)
		g.client.waits.failed(&t.retry.wait, g.reader.consuming(e.Topic), e.Err)
		// A loop that stops at the end doesn't wait for this partition, so it must always get the error.
		if !report || g.client.awaitsCredentials(e.Err) && !g.reader.config.stopAtEnd {
			return
		}
	} else {
		g.reader.warnStopped(e)
	}
	g.reported = appendReport(g.reported, e)
	if e.recovery() == recoveryNone {
		g.fail(wrapTopic(e.Topic, e.Err))
	}
	g.event()
}

// startAll starts reading newly owned partitions after notifying the application, which may seek or
// pause them first.
func (g *GroupConsumer) startAll(ctx context.Context, got []taking) {
	if len(got) == 0 {
		return
	}
	if err := g.findEnds(ctx, got); err != nil {
		g.failUnlessDone(ctx, err)
		return
	}
	begin, stopped := g.begins(ctx, got)
	var positions []GroupPartition
	g.mu.Lock()
	for _, t := range got {
		at, ok := begin[t.key]
		if !ok {
			at = handedOut{-1, -1}
		}
		p := &groupPart{key: t.key, read: at, owner: t.owner, began: at.offset, processed: at.offset, epoch: at.epoch,
			committed: t.found.Committed, starting: true}
		g.owned[t.key] = p
		positions = append(positions, p.groupPlace(t.key))
	}
	g.mu.Unlock()
	sortGroupPartitions(positions)
	if waitFor(ctx, g.runAssigned(ctx, positions)) != nil || ctx.Err() != nil { // a failure ends ctx
		return
	}
	g.commitStarts(ctx, got)
	var unresolved []taking
	for _, t := range got {
		if ctx.Err() == nil && g.start(t, stopped[t.key]) {
			unresolved = append(unresolved, t)
		}
	}
	if len(unresolved) > 0 {
		g.goroutines.Go(func() { g.retryStarts(ctx, unresolved) })
	}
	g.event()
}

// start starts reading a partition, or reports why it cannot. It returns whether to try again.
func (g *GroupConsumer) start(t taking, stopped *PartitionError) (again bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.owned[t.key]
	if p == nil || p.owner != t.owner {
		return false // a commit revealed that the partition was lost
	}
	p.starting = false
	if stopped != nil && !p.sought {
		g.reportStart(t, stopped)
		p.unresolved = stopped.Temporary()
		return p.unresolved
	}
	g.reader.startAt(t.key, t.found.TopicID, handedOut{p.began, p.epoch}, t.end, p.paused)
	return false
}

// retryStarts looks up the start offsets of partitions until each has started, or was repositioned or revoked.
func (g *GroupConsumer) retryStarts(ctx context.Context, left []taking) {
	for len(left) > 0 && sleep(ctx, time.Until(left[0].retry.at)) {
		begin, stopped := g.begins(ctx, left)
		if ctx.Err() != nil {
			return
		}
		var started []taking
		g.mu.Lock()
		left = slices.DeleteFunc(left, func(t taking) bool {
			p := g.owned[t.key]
			if p == nil || p.owner != t.owner || !p.unresolved {
				return true
			}
			if e := stopped[t.key]; e != nil {
				g.reportStart(t, e)
				p.unresolved = e.Temporary()
				return !p.unresolved
			}
			at := begin[t.key]
			p.began, p.processed, p.read, p.unresolved = at.offset, at.offset, at, false
			g.reader.startAt(t.key, t.found.TopicID, at, t.end, p.paused)
			g.client.waits.resumed(&t.retry.wait)
			started = append(started, t)
			return true
		})
		g.mu.Unlock()
		g.commitStarts(ctx, started)
	}
}

// begins returns each partition's start offset: the committed offset, or else the GroupStart
// position. A partition that cannot start gets an error to report.
func (g *GroupConsumer) begins(ctx context.Context, got []taking) (map[partKey]handedOut, map[partKey]*PartitionError) {
	begin, stopped := map[partKey]handedOut{}, map[partKey]*PartitionError{}
	unknown := map[string][]uint32{} // without a committed offset, by topic
	for _, t := range got {
		r := t.found
		switch {
		case r.Committed >= 0:
			begin[t.key] = handedOut{r.Committed, r.LastEpoch}
		case g.config.startNone:
			stopped[t.key] = &PartitionError{Topic: t.key.topic, Partition: t.key.number,
				Err: ErrNoOffset, Stopped: true, Base: r.LogStartOffset, Next: r.LogStartOffset}
		case g.config.start.kind == startLatest && g.known.isNew(t.key, r.TopicID):
			// The partition was created after the member started, so read all of it.
			begin[t.key] = handedOut{r.LogStartOffset, -1}
		default:
			unknown[t.key.topic] = append(unknown[t.key.topic], t.key.number)
		}
	}
	for topic, numbers := range unknown {
		offsets, err := g.reader.offsets(ctx, topic, numbers, g.config.start)
		for i, n := range numbers {
			if err != nil {
				stopped[partKey{topic, n}] = startError(partKey{topic, n}, err)
				continue
			}
			begin[partKey{topic, n}] = handedOut{offsets[i], -1}
		}
	}
	for _, t := range got {
		if at, ok := begin[t.key]; ok && t.found.Committed < 0 && g.config.start.kind == startLatest {
			// If a fault has delayed the lookup, don't skip what was sent since the takeover.
			begin[t.key] = handedOut{min(at.offset, t.found.HighWatermark), -1}
		}
	}
	return begin, stopped
}
