package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/admin/alarm"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// ReplayCountTime is how long a page of dead letters waits for groups, which a lost node may hold.
const ReplayCountTime = 10 * time.Second

// ReplayCount says how many records of a dead-letter topic replays have behind them.
//
// A replay keeps how far it came, and its filters only as a hash in the name of its group. So what
// lies behind one with filters may have been sent or left out, and is never called replayed.
type ReplayCount struct {
	Waiting       *int64 `json:"waiting,omitempty" doc:"The number of messages not yet replayed, ignoring filtered replays. Absent if the groups that store replay progress cannot be read."`
	Replayed      *int64 `json:"replayed,omitempty" doc:"The number of messages that were sent by an unfiltered replay or on their own. The sum of waiting and replayed is the total."`
	MaybeReplayed *int64 `json:"maybe_replayed,omitempty" doc:"The number of waiting messages that a filtered replay has scanned. Only the messages that matched its filters were sent."`
}

// CountReplayed returns a count for each topic, also with an error, which says why one is empty.
func CountReplayed(ctx context.Context, a *pulsemq.Admin,
	topics []*DeadLetterTopic) (counts []ReplayCount, failed error) {
	counts = make([]ReplayCount, len(topics))
	groups, err := listReplayGroups(ctx, a)
	if err != nil {
		return counts, err
	}
	for i, d := range topics {
		r := &topicReplays{}
		if d.Records > 0 {
			if r, err = groups.of(ctx, a, d.Topic); err != nil {
				failed = fmt.Errorf("topic %s: %w", d.Topic, err)
				continue
			}
		}
		replayed, passed := r.whole.behind(d.Partitions), r.all.behind(d.Partitions)
		for m := range r.singles {
			if m.retainedIn(d.Partitions) && m.offset >= r.whole[m.partition] {
				if replayed++; m.offset >= r.all[m.partition] {
					passed++
				}
			}
		}
		counts[i] = ReplayCount{new(d.Records - replayed), &replayed, new(passed - replayed)}
	}
	return counts, failed
}

// replayGroups are the groups of replays that the caller may see, and where replays may have sent.
type replayGroups struct {
	names   []string
	targets []string // "" is where each letter came from
}

func listReplayGroups(ctx context.Context, a *pulsemq.Admin) (*replayGroups, error) {
	g := replayGroups{targets: []string{""}}
	for group, err := range a.ListGroups(ctx) {
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(group.Group, alarm.ReplayGroupPrefix) {
			g.names = append(g.names, group.Group)
		}
	}
	for topic, err := range a.Topics(ctx) {
		if err != nil {
			return nil, err
		}
		g.targets = append(g.targets, topic.Name)
	}
	return &g, nil
}

// replayPlaces are how far replays have come, by partition.
type replayPlaces map[uint32]int64

// topicReplays are the places of the replays of one topic.
type topicReplays struct {
	byGroup map[string]replayPlaces
	whole   replayPlaces            // the furthest of those without filters
	all     replayPlaces            // and of all but singles
	singles map[letterPosition]bool // messages that were replayed on their own
}

// letterPosition is where a message is in its dead-letter topic.
type letterPosition struct {
	partition uint32
	offset    int64
}

func (m letterPosition) retainedIn(partitions []pulsemq.PartitionDescription) bool {
	return int(m.partition) < len(partitions) && m.offset >= partitions[m.partition].LogStartOffset
}

// singleOf reports whether a group stores the progress of the replay of a single message.
func singleOf(group, topic string, places replayPlaces) (letterPosition, bool) {
	for partition, next := range places {
		if group == replayGroup(topic, "", []LetterFilter{positionFilter(partition, next-1)}) {
			return letterPosition{partition, next - 1}, true
		}
	}
	return letterPosition{}, false
}

func (g *replayGroups) of(ctx context.Context, a *pulsemq.Admin,
	topic string) (*topicReplays, error) {
	r := &topicReplays{map[string]replayPlaces{}, replayPlaces{}, replayPlaces{},
		map[letterPosition]bool{}}
	// The plain replay is asked for also when it is not listed: lists leave out what the caller may
	// not see, which must not read as "all wait".
	for _, name := range append([]string{replayGroup(topic, "", nil)}, g.names...) {
		if r.byGroup[name] != nil || !isReplayOf(name, topic) {
			continue
		}
		places, err := placesOf(ctx, a, name, topic)
		if err != nil {
			return nil, err
		}
		r.byGroup[name] = places
		if m, single := singleOf(name, topic, places); single {
			r.singles[m] = true
			continue
		}
		r.all.advance(places)
		if slices.ContainsFunc(g.targets, func(to string) bool {
			return name == replayGroup(topic, to, nil)
		}) {
			r.whole.advance(places)
		}
	}
	return r, nil
}

// replaysOf asks for the replays of one topic.
func replaysOf(ctx context.Context, a *pulsemq.Admin, topic string) (*topicReplays, error) {
	ctx, cancel := context.WithTimeout(ctx, ReplayCountTime)
	defer cancel()
	groups, err := listReplayGroups(ctx, a)
	if err != nil {
		return nil, err
	}
	return groups.of(ctx, a, topic)
}

// sent says whether a letter was sent for certain: on its own, by a replay without filters, or by
// one of exactly its reason, as the console begins them.
func (r *topicReplays) sent(l *Letter) bool {
	if r.singles[letterPosition{l.Partition, l.Offset}] {
		return true
	}
	if l.Offset >= r.all[l.Partition] {
		return false
	}
	p := &l.Provenance
	own := replayGroup(l.Topic, "", []LetterFilter{{"topic", p.Topic}, {"group", p.Group},
		{"reason", p.Reason}, {"text", p.Text}})
	return l.Offset < max(r.whole[l.Partition], r.byGroup[own][l.Partition])
}

// isReplayOf compares all of a group's name but its hash.
func isReplayOf(group, topic string) bool {
	plain := replayGroup(topic, "", nil)
	return len(group) == len(plain) &&
		strings.HasPrefix(group, plain[:strings.LastIndexByte(plain, '.')+1])
}

func placesOf(ctx context.Context, a *pulsemq.Admin, group, topic string) (replayPlaces, error) {
	offsets, err := a.GroupOffsetsIn(ctx, group, topic)
	places := replayPlaces{}
	for _, o := range offsets {
		if o.Err != nil {
			return nil, fmt.Errorf("partition %d: %w", o.Partition, o.Err)
		}
		places[o.Partition] = o.Committed
	}
	return places, err
}

func (p replayPlaces) advance(to replayPlaces) {
	for partition, offset := range to {
		p[partition] = max(p[partition], offset)
	}
}

// behind counts the records that lie before the places and are still kept.
func (p replayPlaces) behind(partitions []pulsemq.PartitionDescription) (records int64) {
	for _, d := range partitions {
		records += min(max(p[d.Number], d.LogStartOffset), d.HighWatermark) - d.LogStartOffset
	}
	return records
}
