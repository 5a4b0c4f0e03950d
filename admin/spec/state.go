package spec

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Target is a connection to the cluster that is read or changed.
type Target struct {
	Admin   *pulsemq.Admin
	Timeout time.Duration // for each request
}

// state is the part of a cluster's actual state that the caller may see.
type state struct {
	topics map[string]topicState
	groups map[string]groupState
	// defaults has the default of each topic setting that some topic doesn't override, or that readDefaults found.
	defaults map[string]string
}

type topicState struct {
	partitions uint32
	replicas   uint16
	effective  map[string]string // all settings
	own        map[string]string // the topic's overrides, except those that belong to mirroring
	schedules  map[string]pulsemq.Schedule
	promoted   bool // it was a mirror
}

func (t topicState) isMirror() bool { return t.effective[proto.TopicConfigMirror] == "true" }

type groupState struct {
	consumer bool // the name belongs to a consumer group
	topics   []string
	own      map[string]string // the group's overrides, except for operationalKeys
}

// operationalKeys are the group settings that an operator changes for a while. A file neither sets nor
// resets them.
var operationalKeys = []string{"paused", "filter.backlog"}

// scope selects the topics whose schedules are read, and the groups. Those need more permissions and requests.
type scope struct {
	schedules, group func(name string) bool
	groupSettings    func(name string) bool  // otherwise only the group's name is known
	needsGroup       func(name string) bool  // otherwise a group that can't be read is left out
	messages         func(topic string) bool // the schedules include their messages
}

func within[R any](ctx context.Context, t Target, request func(context.Context) (R, error)) (R, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	return request(ctx)
}

func (t Target) read(ctx context.Context, only scope) (*state, error) {
	s := &state{topics: map[string]topicState{}, groups: map[string]groupState{}, defaults: map[string]string{}}
	if err := t.readTopics(ctx, s, only); err != nil {
		return nil, err
	}
	return s, t.readGroups(ctx, s, only)
}

func (t Target) readTopics(ctx context.Context, s *state, only scope) error {
	listed, err := within(ctx, t, t.Admin.ListTopics)
	if err != nil {
		return fmt.Errorf("list the topics: %w", err)
	}
	listed = slices.DeleteFunc(listed, func(topic pulsemq.Topic) bool { return core.TopicReserved(topic.Name) })
	topics, errs := operate.InParallel(listed, func(topic pulsemq.Topic) (topicState, error) {
		return within(ctx, t, func(ctx context.Context) (topicState, error) {
			return readTopic(ctx, t.Admin, topic.Name, only)
		})
	})
	for i, topic := range topics {
		if errors.Is(errs[i], pulsemq.ErrUnknownTopic) { // it was deleted after it was listed
			continue
		} else if errs[i] != nil {
			return fmt.Errorf("read topic %s: %w", listed[i].Name, errs[i])
		}
		s.topics[listed[i].Name] = topic
		for key, value := range topic.effective {
			_, overridden := topic.own[key]
			masked := key == keyTiered && topic.effective[keyUploadsDisabled] == "true"
			if !overridden && !masked && !core.IsMirrorSetting(key) {
				s.defaults[key] = value
			}
		}
	}
	return nil
}

func readTopic(ctx context.Context, a *pulsemq.Admin, name string, only scope) (topicState, error) {
	d, err := a.DescribeTopic(ctx, name)
	if err != nil {
		return topicState{}, err
	}
	t := topicState{partitions: uint32(len(d.Partitions)), replicas: d.Replicas,
		effective: map[string]string{}, own: map[string]string{}, schedules: map[string]pulsemq.Schedule{}}
	for _, c := range d.Config {
		t.effective[c.Key] = c.Value
		switch {
		case c.Source != pulsemq.ConfigSourceTopic:
		case c.Key == proto.TopicConfigMirror:
			t.promoted = c.Value == "false"
		case !core.IsMirrorSetting(c.Key):
			t.own[c.Key] = c.Value
		}
	}
	if !only.schedules(name) {
		return t, nil
	}
	limit := 0 // which omits the schedules' messages
	if only.messages(name) {
		limit = 1
	}
	scheduled, err := a.DescribeScheduled(ctx, name, limit, nil)
	for _, s := range scheduled.Schedules {
		t.schedules[s.Name] = s
	}
	return t, err
}

func (t Target) readGroups(ctx context.Context, s *state, only scope) error {
	kinds, err := within(ctx, t, t.listGroups)
	if err != nil {
		return fmt.Errorf("list the groups: %w", err)
	}
	names := slices.DeleteFunc(sortedKeys(kinds), func(name string) bool { return !only.group(name) })
	groups, errs := operate.InParallel(names, func(name string) (groupState, error) {
		return within(ctx, t, func(ctx context.Context) (groupState, error) {
			if kinds[name] == pulsemq.GroupQueue && !only.groupSettings(name) {
				return groupState{}, nil
			}
			return readGroup(ctx, t.Admin, name, kinds[name])
		})
	})
	for i, name := range names {
		if errs[i] == nil {
			s.groups[name] = groups[i]
		} else if only.needsGroup(name) {
			return fmt.Errorf("read group %s: %w", core.Quote(name), errs[i])
		}
	}
	return nil
}

// listGroups includes the queue groups that have settings but have not started.
func (t Target) listGroups(ctx context.Context) (map[string]pulsemq.GroupKind, error) {
	configured, err := t.Admin.ConfiguredQueues(ctx)
	if err != nil {
		return nil, err
	}
	kinds := map[string]pulsemq.GroupKind{}
	for _, name := range configured {
		kinds[name] = pulsemq.GroupQueue
	}
	for g, err := range t.Admin.ListGroups(ctx) {
		if err != nil {
			return nil, err
		}
		kinds[g.Group] = g.Kind
	}
	return kinds, nil
}

func readGroup(ctx context.Context, a *pulsemq.Admin, name string, kind pulsemq.GroupKind) (groupState, error) {
	if kind != pulsemq.GroupQueue {
		return groupState{consumer: true}, nil
	}
	g := groupState{own: map[string]string{}}
	partitions, err := a.DescribeQueue(ctx, name)
	if err != nil && !errors.Is(err, pulsemq.ErrUnknownGroup) {
		return g, err
	}
	for _, p := range partitions {
		if p.Topic != "" && !core.TopicReserved(p.Topic) && !slices.Contains(g.topics, p.Topic) {
			g.topics = append(g.topics, p.Topic)
		}
	}
	settings, err := a.QueueConfig(ctx, name)
	for _, c := range settings {
		if c.Changed && !slices.Contains(operationalKeys, c.Key) {
			g.own[c.Key] = c.Value
		}
	}
	return g, err
}
