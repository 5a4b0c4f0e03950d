package spec

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	keyTiered          = "remote.storage.enable"
	keyUploadsDisabled = "remote.log.copy.disable"
)

func (p *planner) planTopic(name string) {
	t := p.wanted.Topics[name]
	if problem := core.TopicNameProblem(name); problem != "" {
		p.problems.add(t.path, "%s", problem)
	}
	if n := t.Partitions; n != nil && (*n == 0 || *n > core.PartitionsPerTopicMax) {
		p.problems.add(t.path.to("partitions"), "partitions %d: must be 1 to %d", *n, core.PartitionsPerTopicMax)
	}
	if n := t.Replicas; n != nil && (*n == 0 || *n > core.ReplicasMax) {
		p.problems.add(t.path.to("replicas"), "replicas %d: must be 1 to %d", *n, core.ReplicasMax)
	}
	settings := p.topicSettings(t)
	p.checkDeadLetterTopic(t.path, name, settings[keyDeadLetter])
	switch actual, exists := p.actual.topics[name]; {
	case p.Standby && actual.promoted:
		p.problems.add(t.path, "topic %s has been promoted, so this cluster is no longer a standby: remove --standby", name)
	case p.leftToMirror(name) && !actual.isMirror():
		p.reportMissingTopic(name)
	case !exists && p.Reader.has(onTopic(name, access.Create)): // the broker's validation finds a topic that is hidden
		p.createTopic(name, settings)
	case !p.mayCompare(KindTopic, name, "the topic", t.path, onTopic(name, proto.RightSee), onTopic(name, access.DescribeConfigs).unlessDenied()):
	case exists:
		p.alterTopic(name, settings)
		p.changeReplicas(name)
	default:
		p.createTopic(name, settings)
	}
}

func (p *planner) createTopic(name string, settings map[string]string) {
	t, change := p.wanted.Topics[name], settingsChange{set: settings}
	item := change.item(proto.ChangeOpCreateTopic)
	item.Name, item.Partitions, item.Replicas = name, valueOf(t.Partitions), valueOf(t.Replicas)
	text := "create"
	if t.Partitions != nil {
		text += " with " + words.Counted(int(*t.Partitions), "partition")
	}
	if t.Replicas != nil {
		text += fmt.Sprintf(", replication factor %d", *t.Replicas)
	}
	p.add(Change{Kind: KindTopic, Name: name, Text: strings.Join(append([]string{text}, change.describe(nil)...), ", "),
		at: t.path, item: item, hidden: p.Reader.lacks(onTopic(name, proto.RightSee))})
}

func (p *planner) alterTopic(name string, settings map[string]string) {
	t, actual := p.wanted.Topics[name], p.actual.topics[name]
	change := compareSettings(settings, actual.own, core.TopicKeyNames())
	change.unset = slices.DeleteFunc(change.unset, func(key string) bool { return p.setAutomatically(name, key) })
	change.unset = p.leaveUnknownDefaults(name, change.unset)
	if actual.isMirror() {
		change = change.without(p.Mirrored)
	} else if actual.promoted { // its mirror stored only the values that differ from the defaults
		maps.DeleteFunc(change.set, func(key, value string) bool { return p.Mirrored(key) && actual.effective[key] == value })
	}
	parts, loss := change.describe(actual.own), p.actual.weakerProtection(actual, change)
	var partitions uint32
	if n := valueOf(t.Partitions); n != 0 && n < actual.partitions && !actual.isMirror() {
		p.problems.add(t.path.to("partitions"), "topic %s has %d partitions and cannot shrink to %d: raise partitions in the file",
			name, actual.partitions, n)
	} else if p.grows(name) {
		partitions = n
		parts = slices.Insert(parts, 0, fmt.Sprintf("grow from %d to %d partitions", actual.partitions, n))
	}
	if len(parts) == 0 {
		return
	}
	item := change.item(proto.ChangeOpAlterTopic)
	item.Name, item.Partitions = name, partitions
	p.add(Change{Kind: KindTopic, Name: name, Text: strings.Join(parts, ", "), Loss: loss, at: t.path, item: item})
}

// setAutomatically reports whether an override that the file lacks is not drift. The broker tiers the
// dead-letter topic of a tiered topic and records its former sources, and a mirror turns its source's defaults into overrides.
func (p *planner) setAutomatically(name, key string) bool {
	actual := p.actual.topics[name]
	if key == proto.TopicConfigDeadLetterFormerSources {
		return true
	}
	if key == keyTiered && actual.own[key] == "true" && p.isDeadLetterTopic(name) {
		return true
	}
	value, known := p.actual.defaultOf(key)
	return actual.promoted && p.Mirrored(key) && known && value == actual.own[key]
}

// leaveUnknownDefaults reports the overrides of a promoted topic that may be either drift or a copied default.
// It returns the other keys.
func (p *planner) leaveUnknownDefaults(name string, keys []string) (others []string) {
	actual := p.actual.topics[name]
	var unknown []string
	for _, key := range keys {
		if _, known := p.actual.defaultOf(key); actual.promoted && p.Mirrored(key) && !known {
			unknown = append(unknown, key+"="+actual.own[key])
		} else {
			others = append(others, key)
		}
	}
	if len(unknown) > 0 {
		p.leave(KindTopic, name, p.wanted.Topics[name].path,
			"keeps %s, which may not be the default; reading the broker's defaults needs the operate permission", strings.Join(unknown, ", "))
	}
	return others
}

// grows reports whether the plan adds partitions to an existing topic. A mirror follows its source instead.
func (p *planner) grows(name string) bool {
	actual, exists := p.actual.topics[name]
	return exists && !actual.isMirror() && valueOf(p.wanted.Topics[name].Partitions) > actual.partitions
}

func (p *planner) isDeadLetterTopic(name string) bool {
	for _, t := range p.actual.topics {
		if t.own[keyDeadLetter] == name {
			return true
		}
	}
	for _, g := range p.actual.groups {
		if g.own[keyDeadLetter] == name {
			return true
		}
	}
	return false
}

func (p *planner) changeReplicas(name string) {
	t, has := p.wanted.Topics[name], p.actual.topics[name].replicas
	if t.Replicas == nil || *t.Replicas == has {
		return
	}
	c := Change{Kind: KindTopic, Name: name, at: t.path.to("replicas"),
		Text: fmt.Sprintf("change the replication factor from %d to %d", has, *t.Replicas),
		item: pulsemq.ChangeItem{Op: proto.ChangeOpSetReplicas, Name: name, Replicas: *t.Replicas}}
	if *t.Replicas < has {
		c.Loss = "it deletes copies of the messages"
	}
	p.add(c)
}
