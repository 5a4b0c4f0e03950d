package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// A group is in use if it has consumers at the destination that aren't held (held.go). Its state can't be copied then.

const inUseAdvice = "leave it out with --exclude-group, or stop its consumers at the destination, which then continue at the source's offsets"

var errInUse = errors.New("it has consumers at the destination, so its state can't be copied; " + inUseAdvice)

func inUseError(group string) error { return fmt.Errorf("group %s: %w", core.Quote(group), errInUse) }

// eachGroupInUse calls found for each group that runs at the source, and is also in use at the destination. It
// returns the first error.
func (m *Mirror) eachGroupInUse(ctx context.Context, s *survey, topics []*topic, found func(topic, group string) error) (failure error) {
	ctx, cancel := m.request(ctx)
	defer cancel()
	described := map[string]pulsemq.GroupDescription{}
	for _, t := range topics {
		for _, g := range s.byTopic[t.name] {
			if !g.queue && !g.hasMembers() || s.here[g.name].Members == 0 {
				continue
			}
			d, known := described[g.name]
			if !known {
				var err error
				if d, err = m.admin.DescribeGroup(ctx, g.name); !errors.Is(err, pulsemq.ErrUnknownGroup) {
					failure = cmp.Or(failure, err)
				}
				described[g.name] = d
			}
			if !m.isIdle(&d, t.name) {
				failure = cmp.Or(failure, found(t.name, g.name))
			}
		}
	}
	return failure
}

// addGroupsInUse gives a problem to each topic that has none, but has a group in use. That works without a
// running mirror.
func (m *Mirror) addGroupsInUse(ctx context.Context, statuses []TopicStatus) {
	problems := map[string]error{}
	// A user may be allowed to compare the topics, but not the groups.
	_ = m.eachGroupInUse(ctx, m.readSurvey(ctx), m.mirroringTopics(), func(topic, group string) error {
		problems[topic] = cmp.Or(problems[topic], inUseError(group))
		return nil
	})
	for i := range statuses {
		statuses[i].Problem = cmp.Or(statuses[i].Problem, errorText(problems[statuses[i].Topic]))
	}
}

// checkGroupsInUse reports the groups that are in use in the topics that the destination already mirrors.
func (c *check) checkGroupsInUse(ctx context.Context, groups []*sourceGroup) {
	s := c.newSurvey(ctx, groups)
	var names []string
	for name, readers := range s.byTopic {
		for _, g := range readers {
			if s.here[g.name].Members > 0 && c.options.Topics.Has(name) {
				names = append(names, name)
				break
			}
		}
	}
	eachInParallel(parallelMax, names, func(name string) {
		ctx, cancel := c.request(ctx)
		defer cancel()
		if d, err := c.admin.DescribeTopic(ctx, name); err == nil { // compareTopic reports a failure
			c.replace(&topic{name: name, state: stateOf(&d), checked: checked{stored: storedIn(&d)}})
		}
	})
	err := c.eachGroupInUse(ctx, s, c.mirroringTopics(), func(_, group string) error {
		c.add(Critical, "group", group, "The group has consumers at the destination, so the mirror can't copy its state.",
			"Use --exclude-group, or stop them until the promotion. They then continue at the source's offsets.")
		return nil
	})
	c.standbyFailed(err, "group", "", "describe the destination's groups", "see on them")
}
