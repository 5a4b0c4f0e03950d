package spec

import (
	"context"
	"fmt"
	"slices"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// planGroups never deletes a group or makes it leave a topic, because that would delete the states of its jobs.
func (p *planner) planGroups() {
	for _, name := range sortedKeys(p.wanted.Groups) {
		g := p.wanted.Groups[name]
		settings := p.checkGroup(name)
		if p.groupLeftToMirror(name) {
			continue
		}
		p.alterGroup(name, g.path, compareSettings(settings, p.actual.groups[name].own, core.QueueGroupKeyNames()))
		for i, topic := range g.Topics {
			if slices.Index(g.Topics, topic) == i {
				p.startGroup(name, topic, g.path.to("topics", fmt.Sprint(i+1)))
			}
		}
	}
	for _, name := range sortedKeys(p.actual.groups) {
		if _, wanted := p.wanted.Groups[name]; !wanted && p.resetsGroup(name) {
			p.alterGroup(name, nil, compareSettings(nil, p.actual.groups[name].own, core.QueueGroupKeyNames()))
		}
	}
}

// resetsGroup reports whether the plan resets the settings of a group that is not wanted.
func (p *planner) resetsGroup(name string) bool { return p.prunesGroups && !p.groupLeftToMirror(name) }

// groupLeftToMirror reports whether a mirror may be copying a group.
func (p *planner) groupLeftToMirror(name string) bool {
	topics := slices.Concat(p.wanted.Groups[name].Topics, p.actual.groups[name].topics)
	return p.standby && len(topics) == 0 || slices.ContainsFunc(topics, p.leftToMirror)
}

// checkGroup returns the group's settings in the broker's spelling.
func (p *planner) checkGroup(name string) map[string]string {
	g := p.wanted.Groups[name]
	if problem := core.GroupNameProblem(name); problem != "" {
		p.problems.add(g.path, "%s", problem)
	}
	if p.actual.groups[name].consumer {
		p.problems.add(g.path, "group %s is a consumer group: choose another name for the queue group", core.Quote(name))
	}
	for i, topic := range g.Topics {
		p.checkReference(g.path.to("topics", fmt.Sprint(i+1)), topic)
	}
	settings := p.groupSettings(name, g)
	target := settings[keyDeadLetter]
	p.checkDeadLetterTopic(g.path, "", target)
	if slices.Equal(g.Topics, []string{target}) && target != p.actual.groups[name].own[keyDeadLetter] {
		p.problems.add(g.path.to("config", keyDeadLetter),
			"topic %s is the group's only topic, so it can't be its dead-letter topic: add a separate topic", target)
	}
	return settings
}

func (p *planner) alterGroup(name string, at path, change settingsChange) {
	actual := p.actual.groups[name]
	parts := change.describe(actual.own)
	if len(parts) == 0 {
		return
	}
	alter := func(c settingsChange, validateOnly bool) request {
		return func(ctx context.Context, a *pulsemq.Admin) error {
			return a.AlterQueue(ctx, name, pulsemq.QueueChange{Set: c.set, Unset: c.unset, ValidateOnly: validateOnly})
		}
	}
	c := Change{Kind: KindGroup, Name: name, Text: strings.Join(parts, ", "), at: at,
		validate: alter(p.validatable(change), true), send: alter(change, false)}
	if change.set["filter"] != "" && len(actual.topics) > 0 {
		c.Loss = "the group skips the jobs that its new filter doesn't select"
	}
	p.add(c)
}

// startGroup starts a group on a topic, or on its new partitions, so that retention waits for its jobs there.
func (p *planner) startGroup(name, topic string, at path) {
	started := slices.Contains(p.actual.groups[name].topics, topic)
	if started && !p.grows(topic) {
		return
	}
	if config := p.configAfter(topic); !config.Queue.MayStart(name) {
		if !started {
			p.problems.add(at, "group %s is not in the queue.groups setting of topic %s: add it there", core.Quote(name), topic)
		}
		return
	}
	if !started && p.wanted.Groups[name].implied {
		p.checkOnlyGroup(topic, at)
	}
	text := "start on topic " + topic
	if _, exists := p.actual.topics[topic]; started {
		text = "start on the new partitions of topic " + topic
	} else if exists {
		text += ", at its oldest message"
	}
	p.add(Change{Kind: KindGroup, Name: name, Text: text, at: at,
		send: func(ctx context.Context, a *pulsemq.Admin) error {
			_, err := a.CreateQueue(ctx, pulsemq.QueueSpec{Name: topic, Group: name})
			return err
		}})
}

// checkOnlyGroup keeps a queue from getting a second group by accident, which would run every job again.
func (p *planner) checkOnlyGroup(topic string, at path) {
	for _, other := range sortedKeys(p.actual.groups) {
		if slices.Contains(p.actual.groups[other].topics, topic) {
			p.problems.add(at, "queue %s already has the group %s: add that group to the file, with topics: [%[1]s]",
				topic, core.Quote(other))
		}
	}
}
