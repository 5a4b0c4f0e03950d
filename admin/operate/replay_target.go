package operate

import (
	"context"
	"maps"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// ReplayTarget is a topic that dead-lettered messages are replayed to.
type ReplayTarget struct {
	Topic   string `json:"topic"`
	Records int64  `json:"records"`
	Missing bool   `json:"-"` // there is no such topic

	AllGroups      bool     `json:"all_groups,omitempty" doc:"True if every queue group receives the messages. Otherwise, each goes only to the queue group in which it failed."`
	QueueGroups    []string `json:"queue_groups,omitempty" doc:"The queue groups that would receive messages. Dry runs only."`
	AbsentGroups   []string `json:"absent_groups,omitempty" doc:"The queue_groups that do not consume the topic now. Dry runs only."`
	ConsumerGroups []string `json:"consumer_groups,omitempty" doc:"The consumer groups that would also receive the messages, because they read the whole topic. Dry runs only."`
}

// destination is what a replay knows about a topic that messages name or are sent to.
type destination struct {
	records   int64
	rejected  bool // it does not use this dead-letter topic
	allGroups bool
	failedIn  map[string]bool // the queue groups that the messages are for
}

// destination looks a topic up when the first message needs it. Anyone who may write to the
// dead-letter topic can make a message name any topic, so without To, a topic is rejected unless it
// uses this dead-letter topic.
func (r *Replay) destination(ctx context.Context, topic string) (*destination, error) {
	if to := r.destinations[topic]; to != nil {
		return to, nil
	}
	to := &destination{allGroups: true, failedIn: map[string]bool{}}
	if _, exists := r.topics[topic]; exists && r.options.To == "" {
		ctx, cancel := context.WithTimeout(ctx, r.options.Timeout)
		defer cancel()
		d, err := r.client.Admin().DescribeTopic(ctx, topic)
		if err != nil {
			return nil, err
		}
		to.rejected = settingOf(&d, proto.TopicConfigDeadLetterTopic) != r.options.Topic
		to.allGroups = r.options.AllGroups || !hasSafeguards(&d)
	}
	r.destinations[topic] = to
	return to, nil
}

// hasSafeguards reports whether a topic's cluster is at core.LevelSafeguards or higher. Below it,
// retention.unfinished is unknown or defaults to delete. Asking the cluster for its level would
// need a permission that the owner of a queue may lack.
func hasSafeguards(d *pulsemq.TopicDescription) bool {
	for _, c := range d.Config {
		if c.Key == proto.TopicConfigRetentionUnfinished {
			return c.Value == "keep" || c.Source == pulsemq.ConfigSourceTopic
		}
	}
	return false
}

// summarize lists the topics that got messages and those that were rejected. In a dry run, it also
// lists the groups that would receive them.
func (r *Replay) summarize(ctx context.Context) {
	var readers []reader
	if !r.options.Execute && len(r.destinations) > 0 {
		var err error
		readers, err = listReaders(ctx, r.client.Admin())
		r.done.Incomplete = errorText(err)
	}
	for _, topic := range slices.Sorted(maps.Keys(r.destinations)) {
		to := r.destinations[topic]
		t := ReplayTarget{Topic: topic, Records: to.records, Missing: r.topics[topic] == 0}
		switch {
		case to.records == 0:
		case to.rejected:
			r.done.Rejected = append(r.done.Rejected, t)
		default:
			if t.AllGroups = to.allGroups; !r.options.Execute {
				t.listGroups(readers, to.failedIn, r.done.Incomplete == "")
			}
			r.done.Targets = append(r.done.Targets, t)
		}
	}
}

// listGroups fills in the groups that would receive the messages. complete indicates that readers
// includes every group.
func (t *ReplayTarget) listGroups(readers []reader, failedIn map[string]bool, complete bool) {
	for _, r := range readers {
		switch {
		case r.topic != t.Topic:
		case r.queue == nil:
			t.ConsumerGroups = append(t.ConsumerGroups, r.group)
		default:
			t.QueueGroups = append(t.QueueGroups, r.group)
		}
	}
	t.ConsumerGroups, t.QueueGroups = slices.Compact(t.ConsumerGroups), slices.Compact(t.QueueGroups)
	if t.AllGroups {
		return
	}
	present := t.QueueGroups
	t.QueueGroups = slices.Sorted(maps.Keys(failedIn))
	for _, group := range t.QueueGroups {
		if complete && !slices.Contains(present, group) {
			t.AbsentGroups = append(t.AbsentGroups, group)
		}
	}
}
