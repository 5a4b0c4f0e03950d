package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// DemoteOptions configures a demotion.
type DemoteOptions struct {
	// Execute is false for a dry run.
	Execute bool
	// Discard also deletes the topics' messages, so that a mirror copies them from the start.
	Discard bool
	// Wait is how long the demotion waits for the jobs in flight, and for the consumers.
	Wait time.Duration
	// Waiting is called after each attempt that finds some.
	Waiting func([]Obstacle)
}

// Demotion is the result of a demotion, or the plan for one.
type Demotion struct {
	Executed bool `json:"executed"`
	// Topics lists the topics that are demoted, including those of an earlier attempt.
	Topics []string `json:"topics"`
	// Mirrors lists the selected topics that already follow another cluster.
	Mirrors []string `json:"mirrors"`
	// Discarded is set if the messages of Topics are deleted.
	Discarded bool `json:"discarded"`
}

var errNoTopics = errors.New("this cluster has no topic that is selected; check --topic and --exclude-topic")

// Demote makes the selected topics read-only, which also stops their jobs, delayed messages and cron schedules. It
// returns once their groups are idle. It doesn't use the source, which may be nil. If it returns both
// a demotion and an error, the topics are demoted.
func (m *Mirror) Demote(ctx context.Context, o DemoteOptions) (*Demotion, error) {
	// Without the operate permission, the lists could omit topics and groups, which would then keep running.
	if _, err := within(ctx, m, m.admin.DescribeCluster); err != nil {
		return nil, err
	}
	all, err := m.describeTopics(ctx)
	if err != nil {
		return nil, err
	}
	result := &Demotion{Topics: []string{}, Mirrors: []string{}, Discarded: o.Discard}
	var topics []*pulsemq.TopicDescription
	for _, d := range all {
		switch {
		case !m.options.Topics.Has(d.Name) || m.options.Topics.isInternal(d.Name):
		case isRestoring(d):
			return nil, fmt.Errorf("topic %s: %w, or leave the topic out with --exclude-topic. Nothing was changed", core.Quote(d.Name), errRestoring)
		case stateOf(d) == StateMirroring && !isDemoted(d) && !o.Discard:
			result.Mirrors = append(result.Mirrors, d.Name)
		default:
			topics, result.Topics = append(topics, d), append(result.Topics, d.Name)
		}
	}
	if len(topics)+len(result.Mirrors) == 0 {
		return nil, errNoTopics
	}
	if o.Discard {
		err = checkDiscard(all, result.Topics)
	}
	if err != nil || !o.Execute {
		return result, err
	}
	if err := m.demoteAll(ctx, topics); err != nil {
		return nil, err
	}
	if o.Discard {
		err = m.discardAll(ctx, result.Topics)
		result.Executed = err == nil
		return result, err
	}
	result.Executed = true
	return result, m.drain(ctx, result.Topics, o)
}

// describeTopics returns this cluster's topics in name order, without the broker's own.
func (m *Mirror) describeTopics(ctx context.Context) ([]*pulsemq.TopicDescription, error) {
	listed, err := within(ctx, m, m.admin.ListTopics)
	if err != nil {
		return nil, err
	}
	var all []*pulsemq.TopicDescription
	for _, t := range listed {
		if !core.TopicReserved(t.Name) {
			all = append(all, &pulsemq.TopicDescription{Name: t.Name})
		}
	}
	slices.SortFunc(all, func(a, b *pulsemq.TopicDescription) int { return strings.Compare(a.Name, b.Name) })
	return all, m.describeAll(ctx, all)
}

// describeAll completes descriptions that have only a name.
func (m *Mirror) describeAll(ctx context.Context, all []*pulsemq.TopicDescription) error {
	return inParallel(parallelMax, all, func(d *pulsemq.TopicDescription) (err error) {
		ctx, cancel := m.request(ctx)
		defer cancel()
		*d, err = m.admin.DescribeTopic(ctx, d.Name)
		return err
	})
}

func (m *Mirror) demoteAll(ctx context.Context, topics []*pulsemq.TopicDescription) error {
	return inParallel(parallelMax, topics, func(d *pulsemq.TopicDescription) error {
		ctx, cancel := m.request(ctx)
		defer cancel()
		if err := m.demote(ctx, d); err != nil {
			return fmt.Errorf("cannot demote topic %s: %w; other topics may have been demoted, so run the command again",
				core.Quote(d.Name), err)
		}
		return nil
	})
}

// demote makes an ordinary or promoted topic a mirror of itself, and updates its description.
func (m *Mirror) demote(ctx context.Context, d *pulsemq.TopicDescription) error {
	if stateOf(d) == StateMirroring {
		return nil
	}
	change := pulsemq.TopicChange{Set: map[string]string{keyMirror: "true", keySource: d.ID.String()}}
	for _, key := range []string{keyPromoted, keySelection, keyProblem, keyDivergence, keyCaughtUp, keyHeldSelection, keyReleased} {
		if setting(d, key).Source == pulsemq.ConfigSourceTopic {
			change.Unset = append(change.Unset, key)
		}
	}
	// A promotion remembers only a policy that prevents compaction, and it has been changed since then.
	if setting(d, keyOwnSettings).Value == keyPolicy && compacts(setting(d, keyPolicy).Value) {
		change.Unset = append(change.Unset, keyOwnSettings)
	}
	return m.alterAndDescribe(ctx, d, change)
}
