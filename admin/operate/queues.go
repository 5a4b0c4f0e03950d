package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// QueueSummary is a queue group with the number of its jobs in each state.
type QueueSummary struct {
	Group   string   `json:"group"`
	Topics  []string `json:"topics"`
	Workers int      `json:"workers"`
	Depth
	Hold    string `json:"hold,omitempty" enum:"paused,breaker,concurrency,rate,coordinator,transaction" doc:"Why deliveries are stopped or throttled."`
	Blocked int64  `json:"blocked,omitempty" doc:"Messages that are not ready yet because an open transaction blocks them, including the transaction's own."`

	Scheduled        int64    `json:"scheduled" doc:"Messages that are scheduled for the group's topics. Canceled ones count until they are cleaned up."`
	DeadLetterTopics []string `json:"dead_letter_topics"`
	DeadLettered     *int64   `json:"dead_lettered,omitempty" doc:"The group's dead-lettered messages that are neither replayed nor discarded. Absent if they cannot be counted."`

	Incomplete string `json:"incomplete,omitempty" doc:"Why some counts are incomplete."`
	// Unavailable is true if the cause is an outage, and not a missing permission.
	Unavailable bool `json:"-"`
}

func (q *QueueSummary) addPartition(p *pulsemq.QueuePartition) {
	if !slices.Contains(q.Topics, p.Topic) {
		q.Topics = append(q.Topics, p.Topic)
	}
	if p.Err != nil {
		q.Incomplete, q.Unavailable = fmt.Sprintf("topic %s partition %d: %v", p.Topic, p.Partition, p.Err), true
		return
	}
	q.Add(p)
	if p.Hold != pulsemq.QueueHoldNone && (q.Hold == "" || p.Hold == pulsemq.QueueHoldBreaker) {
		q.Hold = p.Hold.String()
	}
}

// QueueGroups lists the queue groups by name.
func QueueGroups(ctx context.Context, a *pulsemq.Admin) (groups []pulsemq.GroupListing, _ error) {
	for g, err := range a.ListGroups(ctx) {
		if err != nil {
			return nil, err
		}
		if g.Kind == pulsemq.GroupQueue {
			groups = append(groups, g)
		}
	}
	slices.SortFunc(groups, func(a, b pulsemq.GroupListing) int {
		return strings.Compare(a.Group, b.Group)
	})
	return groups, nil
}

// SummarizeQueues counts the jobs of some queue groups. It leaves out those that no longer exist.
func SummarizeQueues(ctx context.Context, a *pulsemq.Admin,
	groups []pulsemq.GroupListing) ([]QueueSummary, error) {
	described, errs := InParallel(groups,
		func(g pulsemq.GroupListing) ([]pulsemq.QueuePartition, error) {
			return a.DescribeQueue(ctx, g.Group)
		})
	var queues []QueueSummary
	for i, g := range groups {
		if errors.Is(errs[i], pulsemq.ErrUnknownGroup) {
			continue
		}
		if errs[i] != nil {
			return nil, fmt.Errorf("group %q: %w", g.Group, errs[i])
		}
		q := QueueSummary{Group: g.Group, Topics: []string{}, Workers: g.Members,
			DeadLetterTopics: []string{}}
		for _, p := range described[i] {
			q.addPartition(&p)
		}
		queues = append(queues, q)
	}
	// These counts are extras. A node that is down must not keep the others from being shown.
	ctx, cancel := context.WithTimeout(ctx, readersTime)
	defer cancel()
	addTopicCounts(ctx, a, queues)
	addDeadLettered(ctx, a, queues)
	return queues, nil
}

// addTopicCounts fills in the scheduled and blocked messages, and the names of the dead-letter topics.
func addTopicCounts(ctx context.Context, a *pulsemq.Admin, queues []QueueSummary) {
	type counts struct {
		scheduled, blocked int64
		deadLetter         string
	}
	topics := distinct(queues, func(q QueueSummary) []string { return q.Topics })
	found, errs := InParallel(topics, func(topic string) (counts, error) {
		d, err := a.DescribeTopic(ctx, topic)
		scheduled, scheduledErr := a.DescribeScheduled(ctx, topic, 0, nil)
		return counts{scheduled.Waiting, BlockedMessages(&d), SettingOf(&d, proto.TopicConfigDeadLetterTopic)},
			cmp.Or(err, scheduledErr)
	})
	targets, targetErrs := InParallel(queues, func(q QueueSummary) (groupTarget, error) {
		return targetOf(ctx, a, q.Group)
	})
	for n := range queues {
		q := &queues[n]
		if targetErrs[n] != nil && q.Incomplete == "" {
			q.Incomplete, q.Unavailable = fmt.Sprintf("settings: %v", targetErrs[n]), true
		}
		for _, topic := range q.Topics {
			i, _ := slices.BinarySearch(topics, topic)
			if errs[i] != nil && q.Incomplete == "" {
				q.Incomplete = fmt.Sprintf("topic %s: %v", topic, errs[i])
				q.Unavailable = !errors.Is(errs[i], pulsemq.ErrNotAllowed) && !errors.Is(errs[i], pulsemq.ErrUnknownTopic)
			}
			q.Scheduled += found[i].scheduled
			if q.Blocked += found[i].blocked; q.Blocked > 0 && q.Ready == 0 {
				q.Hold = cmp.Or(q.Hold, "transaction")
			}
			name := found[i].deadLetter
			if own := targets[n]; own.own && own.name != topic {
				name = own.name
			}
			if name != "" && !slices.Contains(q.DeadLetterTopics, name) {
				q.DeadLetterTopics = append(q.DeadLetterTopics, name)
			}
		}
	}
}

// addDeadLettered counts each group's waiting messages in the dead-letter topics that the caller may see.
func addDeadLettered(ctx context.Context, a *pulsemq.Admin, queues []QueueSummary) {
	names := distinct(queues, func(q QueueSummary) []string { return q.DeadLetterTopics })
	counts, errs := InParallel(names, func(name string) (map[string]int64, error) {
		states, err := ReadDeadLetterStates(ctx, a, name, AllPartitions)
		if err != nil {
			return nil, err
		}
		byGroup := countWaitingByGroup(ctx, a.Client(), states)
		users := slices.DeleteFunc(slices.Clone(queues),
			func(q QueueSummary) bool { return !slices.Contains(q.DeadLetterTopics, name) })
		if byGroup == nil && len(users) == 1 {
			byGroup = map[string]int64{users[0].Group: countState(states, pulsemq.DeadLetterWaiting)}
		}
		return byGroup, nil
	})
	for n := range queues {
		q, sum, known := &queues[n], int64(0), true
		for _, name := range q.DeadLetterTopics {
			i, _ := slices.BinarySearch(names, name)
			sum, known = sum+counts[i][q.Group], known && counts[i] != nil
			if errs[i] != nil && !errors.Is(errs[i], pulsemq.ErrNotAllowed) {
				q.Incomplete, q.Unavailable = cmp.Or(q.Incomplete, errs[i].Error()), true
			}
		}
		if known {
			q.DeadLettered = &sum
		}
	}
}

// distinct returns the sorted names that the queues have in one of their lists.
func distinct(queues []QueueSummary, names func(QueueSummary) []string) []string {
	var all []string
	for _, q := range queues {
		all = append(all, names(q)...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// InParallel calls ask for each item, describersMax at a time.
func InParallel[T, R any](items []T, ask func(T) (R, error)) ([]R, []error) {
	results, errs := make([]R, len(items)), make([]error, len(items))
	var work sync.WaitGroup
	room := make(chan struct{}, describersMax)
	for i, item := range items {
		room <- struct{}{}
		work.Go(func() {
			results[i], errs[i] = ask(item)
			<-room
		})
	}
	work.Wait()
	return results, errs
}
