package pulsemq

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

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
	g.settled, g.fenced = false, false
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
	g.settle()
}

// settle records that each assigned partition is being read, or has reported why it is not.
func (g *GroupConsumer) settle() {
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
			p.leaving, p.unresolved = true, false
			_ = g.reader.Pause(key.topic, key.number)
		}
	}
	g.mu.Unlock()
	bound, cancel := context.WithTimeout(ctx, g.config.rebalance)
	defer cancel()
	g.awaitHandover(bound, keys)
	if ctx.Err() != nil {
		return
	}
	g.mu.Lock()
	g.abortTurns(keys)
	g.mu.Unlock()
	g.stopReading(keys)
	if waitFor(ctx, g.runCallback(bound, g.config.revoked, g.revoke(keys))) != nil {
		return
	}
	last, cancel := context.WithTimeout(ctx, g.config.rebalance/4)
	defer cancel()
	_ = g.commit(last, keys) // on failure, uncommitted records are processed again
	if ctx.Err() == nil {
		g.forget(keys)
	}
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

// forget removes partitions that have moved, and warns if that repeats records.
func (g *GroupConsumer) forget(keys []partKey) {
	var repeated []GroupPartition
	g.mu.Lock()
	g.abortTurns(keys)
	for _, key := range keys {
		p := g.owned[key]
		if p != nil && p.hasUncommitted() {
			repeated = append(repeated, GroupPartition{key.topic, key.number, max(p.committed, p.began)})
			if !g.atHand.handling {
				g.atHand.astray = append(g.atHand.astray, g.astray(key))
			}
		}
		if g.atHand.last.part == p {
			g.atHand.last = lastRead{}
		}
		delete(g.owned, key)
	}
	g.atHand.moved.fire()
	g.mu.Unlock()
	g.warnOfPartitions("pulsemq: a partition has moved before its messages were committed; its next consumer repeats them", repeated)
}

// warnOfPartitions logs one warning that names the first of some partitions, if there are any.
func (g *GroupConsumer) warnOfPartitions(message string, partitions []GroupPartition) {
	if len(partitions) == 0 {
		return
	}
	sortGroupPartitions(partitions)
	first := partitions[0]
	g.client.config.warn(message, "group", g.group, "topic", first.Topic, "partition", first.Partition,
		"offset", first.Offset, "partitions", len(partitions))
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
	g.runCallback(g.ctx, g.config.lost, g.dropWithoutCallback(keys, owner))
}

// dropWithoutCallback is like drop, but returns the positions that the callback for lost partitions must get.
func (g *GroupConsumer) dropWithoutCallback(keys []partKey, owner int64) []GroupPartition {
	g.mu.Lock()
	keys = slices.DeleteFunc(slices.Clone(keys), func(key partKey) bool {
		p := g.owned[key]
		return p == nil || owner >= 0 && p.owner != owner
	})
	for _, key := range keys {
		g.owned[key].unresolved, g.fenced = false, true
	}
	g.mu.Unlock()
	if len(keys) == 0 {
		return nil
	}
	g.stopReading(keys)
	positions := g.revoke(keys)
	g.forget(keys)
	return positions
}

// taking is a partition that this member is taking over.
type taking struct {
	key   partKey
	owner int64
	found *proto.FetchOffsetsResult // set once the member owns the partition
	end   int64                     // where ConsumerStopAtEnd stops
	retry *startRetry
}

// takeOver fences the partitions' previous owners and starts at the group's committed offsets. A
// partition that cannot be taken yet stays in fresh and is retried until the next assignment.
func (g *GroupConsumer) takeOver(ctx context.Context, fresh map[partKey]int64, newer func() bool) {
	retries := map[partKey]*startRetry{}
	for key := range fresh {
		retries[key] = new(startRetry)
	}
	var moved <-chan struct{}
	for failures := 0; len(fresh) > 0 && ctx.Err() == nil && !newer(); failures++ {
		if failures > 0 && !sleepUnless(ctx, groupRetry.After(failures), moved) {
			return
		}
		moved = g.client.cluster.Moved()
		var mu sync.Mutex
		var list, got []taking
		for key, owner := range fresh {
			if !time.Now().Before(retries[key].at) {
				list = append(list, taking{key: key, owner: owner, retry: retries[key]})
			}
		}
		if len(list) == 0 {
			g.settle()
			continue
		}
		logRetry := func(t taking, err error) {
			g.client.waits.retrying(&t.retry.wait, g.reader.consuming(t.key.topic), err, groupRetry.AtMax(failures))
		}
		leaders := byLeader(ctx, g.client, list, func(t taking) partKey { return t.key },
			func(t taking, err error) {
				logRetry(t, err)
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
						rejection = response.Items[i].Error.Err()
					}
					switch owned, again := g.taken(t, rejection); {
					case owned:
						g.client.waits.resumed(&t.retry.wait)
						t.found = &response.Items[i]
						got = append(got, t)
						delete(fresh, t.key)
					case !again:
						delete(fresh, t.key)
					case ctx.Err() == nil:
						logRetry(t, rejection)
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
		g.mu.Lock()
		defer g.mu.Unlock()
		g.fenced = true
		return false, false
	case !final || memberMayGoOn(rejection) || g.client.awaitsCredentials(rejection):
		g.client.cluster.RefreshLater(t.key.topic)
		return false, true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	e := startError(t.key, rejection)
	if !e.Temporary() {
		e.setRecovery(recoveryNone) // the application can't seek in a partition that it doesn't own
	}
	g.reportStart(t, e)
	return false, e.Temporary()
}

// own takes over partitions that share a leader.
func (g *GroupConsumer) own(ctx context.Context, leader uint32,
	list []taking) (*proto.FetchOffsetsResponse, error) {
	request := &proto.FetchOffsetsRequest{Group: g.group}
	var keys []partKey
	for _, t := range list {
		keys = append(keys, t.key)
		topic, err := g.client.cluster.Topic(ctx, t.key.topic)
		if err != nil {
			return nil, err
		}
		request.Items = append(request.Items,
			proto.FetchOffsetsItem{TopicID: topic.ID, Partition: t.key.number, OwnerEpoch: t.owner})
	}
	response, err := askAbout[proto.FetchOffsetsResponse](ctx, g.client, brokerWithID(leader), keys, request)
	if errors.Is(err, ErrOffsetOutOfRange) { // this means success only as a partition's result
		return nil, ErrInternal.Errorf("the broker rejected the whole request: %v", err)
	}
	return response, err
}
