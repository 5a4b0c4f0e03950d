package pulsemq

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// Partitions of a GroupConsumer that come and go, on the goroutine that applies assignments. What
// is under way when Close ends it stays the member's, and Close sees to it.

// apply gives up what is not in an assignment, commits it, and takes over what is new.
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
	g.applied = a.Version // others may have what was given up
	fresh := map[partKey]int64{}
	for key, owner := range want {
		if g.owned[key] == nil {
			fresh[key] = owner
		}
	}
	g.mu.Unlock()
	g.takeOver(ctx, fresh, newer)
	if len(fresh) > 0 || ctx.Err() != nil {
		return // the next assignment goes on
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

// giveUp stops reading partitions, waits until what was handed out of them is processed, and
// commits that.
func (g *GroupConsumer) giveUp(ctx context.Context, keys []partKey) {
	g.mu.Lock()
	for _, key := range keys {
		if p := g.owned[key]; p != nil {
			p.leaving = true
			_ = g.reader.Pause(key.topic, key.number)
		}
	}
	g.mu.Unlock()
	by := time.Now().Add(g.config.rebalance)
	bound, cancel := context.WithDeadline(ctx, by)
	defer cancel()
	g.returned(bound, keys)
	if ctx.Err() != nil {
		return
	}
	g.stopReading(keys)
	select {
	case <-g.tell(bound, g.config.revoked, g.revoke(keys)):
	case <-ctx.Done():
		return
	}
	if g.config.commit > 0 {
		last, cancel := context.WithTimeout(ctx, g.config.rebalance/4)
		_ = g.commit(last, keys) // else what is not committed is processed again
		cancel()
	}
	if ctx.Err() == nil {
		g.forget(keys)
	}
}

// returned waits until nothing of the partitions is with the application any more, for three
// quarters of the time that there is: then others get them, and process again what is not done.
func (g *GroupConsumer) returned(ctx context.Context, keys []partKey) {
	patience := time.NewTimer(g.config.rebalance * 3 / 4)
	defer patience.Stop()
	for {
		g.mu.Lock()
		busy := slices.ContainsFunc(keys, func(key partKey) bool {
			_, handed := g.atHand.handed[key]
			return handed
		})
		moved := g.atHand.moved.wait()
		g.mu.Unlock()
		if !busy {
			return
		}
		select {
		case <-moved:
		case <-patience.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// keys are the partitions that the member has.
func (g *GroupConsumer) keys() []partKey {
	g.mu.Lock()
	defer g.mu.Unlock()
	keys := make([]partKey, 0, len(g.owned))
	for key := range g.owned {
		keys = append(keys, key)
	}
	return keys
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

// revoke notes that partitions go, and returns where the member is in those of which the
// application does not know yet.
func (g *GroupConsumer) revoke(keys []partKey) []GroupPartition {
	g.mu.Lock()
	defer g.mu.Unlock()
	var places []GroupPartition
	for _, key := range keys {
		if p := g.owned[key]; p != nil && !p.revoked {
			p.revoked = true
			places = append(places, p.place(key))
		}
	}
	sortGroupPartitions(places)
	return places
}

// loseAll is for a member that was removed.
func (g *GroupConsumer) loseAll() {
	keys := g.keys()
	g.mu.Lock()
	g.joined, g.settled = false, false
	g.mu.Unlock()
	g.drop(keys, -1)
}

// drop stops reading partitions that others have; with an owner epoch only those under it.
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
	places := g.revoke(keys)
	g.forget(keys)
	g.tell(g.ctx, g.config.lost, places)
}

// taking is a partition on its way to this member.
type taking struct {
	key   partKey
	owner int64
}

// takeOver fences the former owners of partitions, and begins where the group has committed. What
// cannot be taken now is tried again until the next assignment, and left in fresh.
func (g *GroupConsumer) takeOver(ctx context.Context, fresh map[partKey]int64, newer func() bool) {
	for failures := 0; len(fresh) > 0 && ctx.Err() == nil && !newer(); failures++ {
		if failures > 0 {
			select {
			case <-time.After(groupRetry.After(failures)):
			case <-ctx.Done():
				return
			}
		}
		var mu sync.Mutex
		var list, got []taking
		found := map[partKey]*proto.FetchOffsetsResult{}
		for key, owner := range fresh {
			list = append(list, taking{key, owner})
		}
		leaders := byLeader(ctx, g.client, list, func(t taking) partKey { return t.key },
			func(t taking, err error) {
				g.client.cluster.RefreshLater(t.key.topic)
			})
		var all sync.WaitGroup
		for leader, theirs := range leaders {
			all.Go(func() {
				answer, err := g.own(ctx, leader, theirs)
				mu.Lock()
				defer mu.Unlock()
				for i, t := range theirs {
					refusal := err
					if err == nil {
						refusal = g.client.answeredBy(leader, answer.Items[i].Error.Err())
					}
					switch owned, again := g.taken(t, refusal); {
					case owned:
						got = append(got, t)
						found[t.key] = &answer.Items[i]
					case !again:
						delete(fresh, t.key)
					}
				}
			})
		}
		all.Wait()
		for _, t := range got {
			delete(fresh, t.key)
		}
		g.startAll(ctx, got, found)
	}
}

// taken takes what became of a partition that was to be taken over: whether it is this member's,
// and else whether to ask again.
func (g *GroupConsumer) taken(t taking, refusal error) (owned, again bool) {
	_, final := proto.CodeOf(refusal) // else nobody has answered
	switch {
	case refusal == nil, errors.Is(refusal, ErrOffsetOutOfRange):
		return true, false
	case errors.Is(refusal, ErrStaleEpoch): // it is somebody else's by now
		return false, false
	case !final || memberMayGoOn(refusal):
		g.client.cluster.RefreshLater(t.key.topic)
		return false, true
	}
	g.mu.Lock()
	g.told = append(g.told, &PartitionError{Topic: t.key.topic, Partition: t.key.number,
		Err: refusal, Stopped: true})
	g.mu.Unlock()
	g.event()
	return false, false
}

// own takes partitions of one leader over.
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
	live, err := g.client.cluster.Leader(ctx, cluster.RoleProduce, leader)
	if err != nil {
		return nil, err
	}
	answer, err := conn.Call[proto.FetchOffsetsResponse](ctx, live, request)
	if err == nil && len(answer.Items) != len(list) {
		err = ErrInternal.Errorf("the broker returned %d results for %d partitions", len(answer.Items),
			len(list))
	}
	return answer, err
}

// startAll begins to read what was taken over, once the application knows of it: it may have it
// begin elsewhere, or not yet.
func (g *GroupConsumer) startAll(ctx context.Context, got []taking,
	found map[partKey]*proto.FetchOffsetsResult) {
	if len(got) == 0 {
		return
	}
	begin, stopped := g.begins(ctx, got, found)
	var places []GroupPartition
	g.mu.Lock()
	for _, t := range got {
		at, ok := begin[t.key]
		if !ok {
			at = handedOut{-1, -1}
		}
		p := &groupPart{owner: t.owner, began: at.offset, processed: at.offset, epoch: at.epoch,
			committed: found[t.key].Committed, starting: true}
		g.owned[t.key] = p
		places = append(places, p.place(t.key))
	}
	g.mu.Unlock()
	sortGroupPartitions(places)
	select {
	case <-g.tell(ctx, g.config.assigned, places):
	case <-ctx.Done():
		return
	}
	g.commitStarts(ctx, got, found)
	for _, t := range got {
		if topic, err := g.client.cluster.Topic(ctx, t.key.topic); err == nil {
			g.start(topic, t, found[t.key].HighWatermark, stopped[t.key])
		}
	}
	g.event()
}

// start begins to read a partition, or tells why not.
func (g *GroupConsumer) start(topic *cluster.Topic, t taking, end int64, stopped *PartitionError) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.owned[t.key]
	if p == nil || p.owner != t.owner {
		return // a commit was told that it is lost
	}
	p.starting = false
	if stopped != nil && !p.sought {
		g.told = append(g.told, stopped)
		return
	}
	g.reader.startAt(topic, t.key.number, handedOut{p.began, p.epoch}, end, p.paused)
}

// begins is where partitions begin: where the group has committed, else where GroupStart says.
// Those that cannot begin have an error to be told.
func (g *GroupConsumer) begins(ctx context.Context, got []taking,
	found map[partKey]*proto.FetchOffsetsResult) (map[partKey]handedOut,
	map[partKey]*PartitionError) {
	begin, stopped := map[partKey]handedOut{}, map[partKey]*PartitionError{}
	unknown := map[string][]uint32{} // without a committed offset, by topic
	for _, t := range got {
		r := found[t.key]
		switch {
		case r.Committed >= 0:
			begin[t.key] = handedOut{r.Committed, r.LastEpoch}
		case g.config.startNone:
			stopped[t.key] = &PartitionError{Topic: t.key.topic, Partition: t.key.number,
				Err: ErrNoOffset, Stopped: true, Base: r.LogStartOffset, Next: r.LogStartOffset}
		case g.config.start.kind == startLatest && g.known.isNew(t.key, r.TopicID):
			// all of it has come since the member reads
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
