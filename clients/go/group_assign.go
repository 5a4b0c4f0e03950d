package pulsemq

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/proto"
)

// This file adds and revokes a GroupConsumer's partitions, on the goroutine that applies
// assignments. If Close interrupts a change, the member keeps the partitions involved, and Close
// releases them.

// apply commits and releases the partitions that are not in an assignment, and takes over the new
// ones.
func (g *GroupConsumer) apply(ctx context.Context, a *proto.GroupAssignment, newer func() bool) {
	want := map[partKey]int64{}
	for _, t := range a.Topics {
		for _, p := range t.Partitions {
			want[partKey{t.Name, p.Partition}] = p.OwnerEpoch
		}
	}
	var gone []partKey
	g.mu.Lock()
	g.settled = false
	for key, p := range g.owned {
		if owner, ok := want[key]; !ok || owner != p.owner {
			gone = append(gone, key)
		}
	}
	g.mu.Unlock()
	if len(gone) > 0 {
		g.giveUp(ctx, gone)
	}
	g.mu.Lock()
	if ctx.Err() != nil {
		g.mu.Unlock()
		return
	}
	g.applied = a.Version // other members may now take the released partitions
	fresh := map[partKey]int64{}
	for key, owner := range want {
		if g.owned[key] == nil {
			fresh[key] = owner
		}
	}
	g.mu.Unlock()
	g.takeOver(ctx, fresh, newer)
	if len(fresh) > 0 || ctx.Err() != nil {
		return // the next assignment continues from here
	}
	if len(a.Topics) == 0 {
		g.warnOfPattern(ctx)
	}
	g.mu.Lock()
	g.settled = true
	g.settling.fire()
	g.mu.Unlock()
	g.event()
}

// giveUp stops reading partitions, waits until their delivered records are processed, and commits
// them.
func (g *GroupConsumer) giveUp(ctx context.Context, keys []partKey) {
	g.mu.Lock()
	for _, key := range keys {
		if p := g.owned[key]; p != nil {
			p.leaving = true
			_ = g.reader.Pause(key.topic, key.number)
		}
	}
	g.mu.Unlock()
	bound, cancel := context.WithTimeout(ctx, g.config.rebalance)
	defer cancel()
	g.returned(bound, keys)
	if ctx.Err() != nil {
		return
	}
	g.stopReading(keys)
	if waitFor(ctx, g.runCallback(bound, g.config.revoked, g.revoke(keys))) != nil {
		return
	}
	if g.config.commit > 0 {
		last, cancel := context.WithTimeout(ctx, g.config.rebalance/4)
		_ = g.commit(last, keys) // on failure, uncommitted records are processed again
		cancel()
	}
	if ctx.Err() == nil {
		g.forget(keys)
	}
}

// returned waits until the application holds no records of the partitions, for up to three quarters
// of the available time. After that, other members get the partitions and reprocess the unfinished
// records.
func (g *GroupConsumer) returned(ctx context.Context, keys []partKey) {
	ctx, cancel := context.WithTimeout(ctx, g.config.rebalance*3/4)
	defer cancel()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.atHand.moved.waitWhile(ctx, &g.mu, func() bool {
		return slices.ContainsFunc(keys, func(key partKey) bool {
			_, handed := g.atHand.handed[key]
			return handed || g.owned[key] != nil && g.owned[key].acks.open != nil
		})
	})
}

// keys returns the partitions that the member owns.
func (g *GroupConsumer) keys() []partKey {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Keys(g.owned))
}

func (g *GroupConsumer) stopReading(keys []partKey) {
	for _, key := range keys {
		g.reader.Unassign(key.topic, key.number)
	}
}

func (g *GroupConsumer) forget(keys []partKey) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, key := range keys {
		delete(g.owned, key)
		if _, ok := g.atHand.handed[key]; ok {
			g.atHand.astray = append(g.atHand.astray, g.astray(key))
			delete(g.atHand.handed, key)
		}
	}
}

// revoke marks partitions as revoked, and returns the positions of those that the application has
// not been notified about yet.
func (g *GroupConsumer) revoke(keys []partKey) []GroupPartition {
	g.mu.Lock()
	defer g.mu.Unlock()
	var positions []GroupPartition
	for _, key := range keys {
		if p := g.owned[key]; p != nil && !p.revoked {
			p.revoked = true
			positions = append(positions, p.groupPlace(key))
		}
	}
	sortGroupPartitions(positions)
	return positions
}

// loseAll drops all partitions after the member was removed from the group.
func (g *GroupConsumer) loseAll() {
	keys := g.keys()
	g.mu.Lock()
	g.joined, g.settled = false, false
	g.mu.Unlock()
	g.drop(keys, -1)
}

// drop stops reading partitions that other members now own. Given an owner epoch, it drops only the
// partitions held under that epoch.
func (g *GroupConsumer) drop(keys []partKey, owner int64) {
	g.mu.Lock()
	keys = slices.DeleteFunc(slices.Clone(keys), func(key partKey) bool {
		p := g.owned[key]
		return p == nil || owner >= 0 && p.owner != owner
	})
	g.mu.Unlock()
	if len(keys) == 0 {
		return
	}
	g.stopReading(keys)
	positions := g.revoke(keys)
	g.forget(keys)
	g.runCallback(g.ctx, g.config.lost, positions)
}

// taking is a partition that this member is taking over.
type taking struct {
	key   partKey
	owner int64
	found *proto.FetchOffsetsResult // set once the member owns the partition
}

// takeOver fences the partitions' previous owners and starts at the group's committed offsets. A
// partition that cannot be taken yet stays in fresh and is retried until the next assignment.
func (g *GroupConsumer) takeOver(ctx context.Context, fresh map[partKey]int64, newer func() bool) {
	redirected := false
	for failures := 0; len(fresh) > 0 && ctx.Err() == nil && !newer(); failures++ {
		if failures > 0 && !redirected && !sleep(ctx, groupRetry.After(failures)) {
			return
		}
		redirected = false
		var mu sync.Mutex
		var list, got []taking
		for key, owner := range fresh {
			list = append(list, taking{key: key, owner: owner})
		}
		leaders := byLeader(ctx, g.client, list, func(t taking) partKey { return t.key },
			func(t taking, err error) {
				g.client.cluster.RefreshLater(t.key.topic)
			})
		var all sync.WaitGroup
		for leader, theirs := range leaders {
			all.Go(func() {
				response, err := g.own(ctx, leader, theirs)
				mu.Lock()
				defer mu.Unlock()
				for i, t := range theirs {
					rejection := err
					if err == nil {
						rejection = g.client.respondedBy(leader, response.Items[i].Error.Err())
						redirected = g.client.movedFrom(leader, t.key, rejection) || redirected
					}
					switch owned, again := g.taken(t, rejection); {
					case owned:
						got = append(got, taking{t.key, t.owner, &response.Items[i]})
						delete(fresh, t.key)
					case !again:
						delete(fresh, t.key)
					}
				}
			})
		}
		all.Wait()
		g.startAll(ctx, got)
	}
}

// taken handles the result of a takeover. It reports whether this member owns the partition and, if
// not, whether to retry.
func (g *GroupConsumer) taken(t taking, rejection error) (owned, again bool) {
	_, final := proto.CodeOf(rejection) // no code means that there was no response
	switch {
	case rejection == nil, errors.Is(rejection, ErrOffsetOutOfRange):
		return true, false
	case errors.Is(rejection, ErrStaleEpoch): // another member owns it by now
		return false, false
	case !final || memberMayGoOn(rejection):
		g.client.cluster.RefreshLater(t.key.topic)
		return false, true
	}
	g.mu.Lock()
	g.reported = append(g.reported, &PartitionError{Topic: t.key.topic, Partition: t.key.number,
		Err: rejection, Stopped: true})
	g.mu.Unlock()
	g.event()
	return false, false
}

// own takes over partitions that share a leader.
func (g *GroupConsumer) own(ctx context.Context, leader uint32,
	list []taking) (*proto.FetchOffsetsResponse, error) {
	request := &proto.FetchOffsetsRequest{Group: g.group}
	for _, t := range list {
		topic, err := g.client.cluster.Topic(ctx, t.key.topic)
		if err != nil {
			return nil, err
		}
		request.Items = append(request.Items,
			proto.FetchOffsetsItem{TopicID: topic.ID, Partition: t.key.number, OwnerEpoch: t.owner})
	}
	response, err := callNode[proto.FetchOffsetsResponse](ctx, g.client.cluster, leader, request)
	if err == nil && len(response.Items) != len(list) {
		err = ErrInternal.Errorf("the broker returned %d results for %d partitions", len(response.Items),
			len(list))
	}
	return response, err
}

// startAll starts reading newly owned partitions after notifying the application, which may seek or
// pause them first.
func (g *GroupConsumer) startAll(ctx context.Context, got []taking) {
	if len(got) == 0 {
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
		p := &groupPart{owner: t.owner, began: at.offset, processed: at.offset, epoch: at.epoch,
			committed: t.found.Committed, starting: true}
		g.owned[t.key] = p
		positions = append(positions, p.groupPlace(t.key))
	}
	g.mu.Unlock()
	sortGroupPartitions(positions)
	if waitFor(ctx, g.runCallback(ctx, g.config.assigned, positions)) != nil {
		return
	}
	g.commitStarts(ctx, got)
	for _, t := range got {
		if topic, err := g.client.cluster.Topic(ctx, t.key.topic); err == nil {
			g.start(topic, t, t.found.HighWatermark, stopped[t.key])
		}
	}
	g.event()
}

// start starts reading a partition, or reports why it cannot.
func (g *GroupConsumer) start(topic *cluster.Topic, t taking, end int64, stopped *PartitionError) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.owned[t.key]
	if p == nil || p.owner != t.owner {
		return // a commit revealed that the partition was lost
	}
	p.starting = false
	if stopped != nil && !p.sought {
		g.reported = append(g.reported, stopped)
		return
	}
	g.reader.startAt(topic, t.key.number, handedOut{p.began, p.epoch}, end, p.paused)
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
				stopped[partKey{topic, n}] = &PartitionError{Topic: topic, Partition: n, Err: err,
					Stopped: true}
				continue
			}
			begin[partKey{topic, n}] = handedOut{offsets[i], -1}
		}
	}
	return begin, stopped
}
