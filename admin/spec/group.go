package spec

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// planGroups never deletes a group or makes it leave a topic, because that would delete the states of its jobs.
func (p *planner) planGroups() {
	for _, name := range sortedKeys(p.wanted.Groups) {
		g := p.wanted.Groups[name]
		settings := p.checkGroup(name)
		if p.groupLeftToMirror(name) {
			p.reportGroup(name, settings)
			continue
		} else if !p.mayPlanGroup(name) {
			continue
		}
		p.alterGroup(name, g.path, p.compareGroup(name, settings))
		for i, topic := range g.Topics {
			if slices.Index(g.Topics, topic) == i {
				p.startGroup(name, topic, g.path.to("topics", fmt.Sprint(i+1)))
			}
		}
		extra := slices.DeleteFunc(p.remainingTopics(name), func(topic string) bool { return slices.Contains(g.Topics, topic) })
		if p.prunesGroup(name) && g.Topics != nil && len(extra) > 0 {
			p.leave(KindGroup, name, g.path.to("topics"), "stays on %s, which the file doesn't list for it; list those topics, or preview giving up its jobs there with %s",
				strings.Join(extra, ", "), leaveCommands(name, extra))
		}
	}
	for _, name := range sortedKeys(p.actual.groups) {
		switch _, wanted := p.wanted.Groups[name]; {
		case wanted, p.actual.groups[name].consumer:
		case p.prunesGroup(name) && !p.Reader.has(onGroup(name, access.DescribeConfigs).unlessDenied()):
			p.leave(KindGroup, name, nil, "not compared, because an ACL denies %s reading its settings; to leave it alone, list it under ignore",
				p.Reader.Name)
		case p.resetsGroup(name):
			p.alterGroup(name, nil, compareSettings(nil, p.actual.groups[name].own, core.QueueGroupKeyNames()))
		case p.prunesGroup(name) && len(p.actual.groups[name].own) == 0: // its workers would start it in a new cluster too
			p.warnings.add(path{"groups"}, "group %s is not in the file, but still reads %s: list it, ignore it, or run pulsectl group delete %s",
				core.Quote(name), strings.Join(p.remainingTopics(name), ", "), operate.ShellWord(name))
		case p.prunesGroup(name):
			p.leave(KindGroup, name, nil, "stays with its settings, because it still reads %s; stop its workers, run pulsectl group delete %s, and apply the file again",
				strings.Join(p.remainingTopics(name), ", "), operate.ShellWord(name))
		}
	}
}

// leaveCommands returns dry runs, because leaving can't be undone, and a pasted command may reach another cluster.
func leaveCommands(group string, topics []string) string {
	var commands []string
	for _, topic := range topics {
		commands = append(commands, fmt.Sprintf("pulsectl group leave %s --topic %s", operate.ShellWord(group), operate.ShellWord(topic)))
	}
	return strings.Join(commands, " && ")
}

// mayPlanGroup reports whether the caller knows enough about a wanted group to change it. A caller who may alter
// a group, but not see it, sets the file's settings, and the rest is left unresolved.
func (p *planner) mayPlanGroup(name string) bool {
	at, see := p.wanted.Groups[name].path, onGroup(name, proto.RightSee)
	_, exists := p.actual.groups[name]
	switch hidden := p.Reader.lacks(see); {
	case hidden == "" && !exists:
		return true
	case hidden != "" && p.Reader.has(onGroup(name, access.AlterConfigs)):
		p.leave(KindGroup, name, at, "keeps any settings that the file doesn't list; they were not compared, because %s", hidden)
		return true
	}
	return p.mayCompare(KindGroup, name, "the group", at, see, onGroup(name, access.DescribeConfigs).unlessDenied())
}

// compareGroup also resets the settings of a hidden group for which the file spells out the default. Those are not
// among the wanted overrides, and the caller can't tell whether the group has another value. The filter and the
// dead-letter topic stay, because resetting them blindly could run unwanted jobs or redirect failed ones.
func (p *planner) compareGroup(name string, settings map[string]string) settingsChange {
	change := compareSettings(settings, p.actual.groups[name].own, core.QueueGroupKeyNames())
	if p.Reader.has(onGroup(name, proto.RightSee)) {
		return change
	}
	g := p.wanted.Groups[name]
	for _, key := range sortedKeys(g.Config) {
		switch _, overridden := settings[key]; {
		case overridden:
		case key == "filter", key == keyDeadLetter:
			p.leave(KindGroup, name, g.path, "keeps its %s if it has one, because resetting that needs the see permission", key)
		default:
			change.unset = append(change.unset, key)
		}
	}
	return change
}

func (p *planner) prunesGroup(name string) bool {
	return p.prunesGroups && !p.groupLeftToMirror(name) && !p.Ignore.Groups.Match(name)
}

// resetsGroup reports whether the plan resets the settings of a group that is not wanted. A group that
// reads a topic may have workers, which depend on its filter, order and limits.
func (p *planner) resetsGroup(name string) bool {
	return p.prunesGroup(name) && len(p.remainingTopics(name)) == 0
}

// remainingTopics returns the topics on which a group has started, and that the plan doesn't delete.
func (p *planner) remainingTopics(group string) []string {
	return slices.DeleteFunc(slices.Clone(p.actual.groups[group].topics), func(topic string) bool { return !p.remains(topic) })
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
	item := change.item(proto.ChangeOpAlterQueue)
	item.Group = name
	p.add(Change{Kind: KindGroup, Name: name, Text: strings.Join(parts, ", "), at: at, item: item,
		hidden: p.Reader.lacks(onGroup(name, proto.RightSee))})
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
	} else if !started {
		p.warnOfRename(name, topic, at)
	}
	text := "start on topic " + topic
	if _, exists := p.actual.topics[topic]; started {
		text = "start on the new partitions of topic " + topic
	} else if exists {
		text += ", at its oldest message"
	}
	p.add(Change{Kind: KindGroup, Name: name, Text: text, at: at,
		item: pulsemq.ChangeItem{Op: proto.ChangeOpCheckStartGroup, Name: topic, Group: name},
		run: func(ctx context.Context, a *pulsemq.Admin) error {
			_, err := a.CreateQueue(ctx, pulsemq.QueueSpec{Name: topic, Group: name, KeepTopic: true})
			return err
		}})
}

// warnOfRename warns if a group starts on a topic whose current group is missing from the file.
func (p *planner) warnOfRename(name, topic string, at path) {
	for _, other := range sortedKeys(p.actual.groups) {
		_, wanted := p.wanted.Groups[other]
		if !wanted && !p.Ignore.Groups.Match(other) && slices.Contains(p.actual.groups[other].topics, topic) {
			p.warnings.add(at, "group %s will run every retained job of topic %s, including those that group %s has finished; a group can't be renamed",
				core.Quote(name), topic, core.Quote(other))
		}
	}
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
