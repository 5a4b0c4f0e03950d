package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// ReplayCountTime is how long a dead-letter listing waits for groups, which may be on a node that
// is down.
const ReplayCountTime = 10 * time.Second

// ReplayCount counts the records of a dead-letter topic that replays have processed.
//
// A replay stores its offsets, but its filters only as a hash in its group name. A record that a
// filtered replay has passed may have been sent or skipped, so it is never reported as replayed.
type ReplayCount struct {
	Waiting       *int64 `json:"waiting,omitempty" doc:"The number of messages not yet replayed, ignoring filtered replays. Absent if replay progress cannot be read."`
	Replayed      *int64 `json:"replayed,omitempty" doc:"The number of messages replayed individually or by an unfiltered replay. The fields waiting and replayed add up to the total."`
	MaybeReplayed *int64 `json:"maybe_replayed,omitempty" doc:"The number of waiting messages that a filtered replay has scanned. Only the messages that matched its filters were sent."`
}

// CountReplayed returns a count for each topic, even on error. The error explains why a count is
// empty.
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

// replayGroups holds the replay groups that the caller may see, and their possible target topics.
type replayGroups struct {
	names   []string
	targets []string // "" means each message's original topic
}

func listReplayGroups(ctx context.Context, a *pulsemq.Admin) (*replayGroups, error) {
	g := replayGroups{targets: []string{""}}
	for group, err := range a.ListGroups(ctx) {
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(group.Group, alert.ReplayGroupPrefix) {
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

// replayPositions holds replay offsets by partition.
type replayPositions map[uint32]int64

// topicReplays holds the progress of one topic's replays.
type topicReplays struct {
	byGroup map[string]replayPositions
	whole   replayPositions             // furthest offsets of unfiltered replays
	all     replayPositions             // furthest offsets of all replays except singles
	singles map[deadLetterPosition]bool // messages that were replayed on their own
}

// deadLetterPosition is where a message is in its dead-letter topic.
type deadLetterPosition struct {
	partition uint32
	offset    int64
}

func (m deadLetterPosition) retainedIn(partitions []pulsemq.PartitionDescription) bool {
	return int(m.partition) < len(partitions) && m.offset >= partitions[m.partition].LogStartOffset
}

// singleOf reports whether a group stores the progress of the replay of a single message.
func singleOf(group, topic string, positions replayPositions) (deadLetterPosition, bool) {
	for partition, next := range positions {
		if group == replayGroup(topic, "", []DeadLetterFilter{positionFilter(partition, next-1)}) {
			return deadLetterPosition{partition, next - 1}, true
		}
	}
	return deadLetterPosition{}, false
}

func (g *replayGroups) of(ctx context.Context, a *pulsemq.Admin,
	topic string) (*topicReplays, error) {
	r := &topicReplays{map[string]replayPositions{}, replayPositions{}, replayPositions{},
		map[deadLetterPosition]bool{}}
	// Query the unfiltered replay even if it is not listed. Lists omit groups that the caller may
	// not see, which must not be reported as "nothing replayed".
	for _, name := range append([]string{replayGroup(topic, "", nil)}, g.names...) {
		if r.byGroup[name] != nil || !isReplayOf(name, topic) {
			continue
		}
		positions, err := positionsOf(ctx, a, name, topic)
		if err != nil {
			return nil, err
		}
		r.byGroup[name] = positions
		if m, single := singleOf(name, topic, positions); single {
			r.singles[m] = true
			continue
		}
		r.all.advance(positions)
		if slices.ContainsFunc(g.targets, func(to string) bool {
			return name == replayGroup(topic, to, nil)
		}) {
			r.whole.advance(positions)
		}
	}
	return r, nil
}

// replaysOf fetches the progress of one topic's replays.
func replaysOf(ctx context.Context, a *pulsemq.Admin, topic string) (*topicReplays, error) {
	ctx, cancel := context.WithTimeout(ctx, ReplayCountTime)
	defer cancel()
	groups, err := listReplayGroups(ctx, a)
	if err != nil {
		return nil, err
	}
	return groups.of(ctx, a, topic)
}

// sent reports whether a message was definitely replayed: on its own, by an unfiltered replay, or
// by a replay filtered on exactly its reason, which is the kind that the console starts.
func (r *topicReplays) sent(l *DeadLetter) bool {
	if r.singles[deadLetterPosition{l.Partition, l.Offset}] {
		return true
	}
	if l.Offset >= r.all[l.Partition] {
		return false
	}
	p := &l.Provenance
	own := replayGroup(l.Topic, "", []DeadLetterFilter{{"topic", p.Topic}, {"group", p.Group},
		{"reason", p.Reason}, {"text", p.Text}})
	return l.Offset < max(r.whole[l.Partition], r.byGroup[own][l.Partition])
}

// isReplayOf reports whether a group belongs to a replay of the topic, ignoring the name's hash.
func isReplayOf(group, topic string) bool {
	plain := replayGroup(topic, "", nil)
	return len(group) == len(plain) &&
		strings.HasPrefix(group, plain[:strings.LastIndexByte(plain, '.')+1])
}

func positionsOf(ctx context.Context, a *pulsemq.Admin, group, topic string) (replayPositions, error) {
	offsets, err := a.GroupOffsetsIn(ctx, group, topic)
	positions := replayPositions{}
	for _, o := range offsets {
		if o.Err != nil {
			return nil, fmt.Errorf("partition %d: %w", o.Partition, o.Err)
		}
		positions[o.Partition] = o.Committed
	}
	return positions, err
}

func (p replayPositions) advance(to replayPositions) {
	for partition, offset := range to {
		p[partition] = max(p[partition], offset)
	}
}

// behind counts the retained records before the offsets in p.
func (p replayPositions) behind(partitions []pulsemq.PartitionDescription) (records int64) {
	for _, d := range partitions {
		records += min(max(p[d.Number], d.LogStartOffset), d.HighWatermark) - d.LogStartOffset
	}
	return records
}
