package spec

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Without Options.Standby, the planner decides from the mirrors whether a missing topic is theirs to create. Each
// mirror topic has the selection of its mirror. A demoted topic has none, and a mirror into it may select any topic.

// creator says who creates a topic or group that the cluster lacks.
type creator uint8

const (
	byFile creator = iota
	byMirror
	byEither // the cluster may be a standby or active, so the plan only reports the difference
)

// role is what the topics show about a cluster's part in mirroring.
type role struct {
	mirrors    []string // the wanted topics that are mirrors
	selections []string // of all mirrors
	active     bool     // a wanted topic is writable
	// contested is set if such a topic is also selected, as in the middle of a promotion or demotion.
	contested bool
}

func (p *planner) findRole() {
	for _, t := range p.actual.topics {
		if selection := t.effective[proto.TopicConfigMirrorSelection]; t.isMirror() && !slices.Contains(p.role.selections, selection) {
			p.role.selections = append(p.role.selections, selection)
		}
	}
	for _, name := range sortedKeys(p.wanted.Topics) {
		if t, exists := p.actual.topics[name]; t.isMirror() {
			p.role.mirrors = append(p.role.mirrors, name)
		} else if exists {
			p.role.active, p.role.contested = true, p.role.contested || p.isSelected(name)
		}
	}
}

func (p *planner) isSelected(topic string) bool {
	return slices.ContainsFunc(p.role.selections, func(selection string) bool { return p.Selects == nil || p.Selects(selection, topic) })
}

// mirrorsEverything reports whether no wanted topic is writable, and a mirror copies all topics that it doesn't exclude.
func (p *planner) mirrorsEverything() bool { return !p.role.active && p.isSelected("") }

// creatorOf returns who creates a missing topic. The empty name stands for a topic whose name is unknown.
func (p *planner) creatorOf(topic string) creator {
	switch selected := p.isSelected(topic); {
	case p.Standby:
		return byMirror
	case len(p.role.mirrors) == 0, p.role.active && !selected:
		return byFile
	case selected && !p.role.contested, p.mirrorsEverything():
		return byMirror
	}
	return byEither
}

// leftToMirror reports whether a topic is a mirror, or may become one.
func (p *planner) leftToMirror(name string) bool {
	t, exists := p.actual.topics[name]
	_, wanted := p.wanted.Topics[name]
	return t.isMirror() || !exists && p.creatorOf(name) != byFile || p.Standby && wanted
}

// groupLeftToMirror reports whether a mirror may be copying a group.
func (p *planner) groupLeftToMirror(name string) bool {
	topics := slices.Concat(p.wanted.Groups[name].Topics, p.actual.groups[name].topics)
	return len(topics) == 0 && p.creatorOf("") != byFile || slices.ContainsFunc(topics, p.leftToMirror)
}

// reportMissingTopic reports a topic that is left to a mirror, unless the caller has asked for that.
func (p *planner) reportMissingTopic(name string) {
	switch at := p.wanted.Topics[name].path; {
	case p.Standby:
	case p.creatorOf(name) == byEither:
		p.leaveInDoubt(KindTopic, name, at, "missing", "pulsectl topic create")
	default:
		p.leave(KindTopic, name, at, "stays missing, because it is left to the mirror. If its source won't have it, run pulsectl topic create, and apply the file again. On a standby, add --standby")
	}
}

// reportGroup reports what a group that is left to a mirror lacks, if that mirror may never copy it.
func (p *planner) reportGroup(name string, settings map[string]string) {
	g, actual := p.wanted.Groups[name], p.actual.groups[name]
	if change := compareSettings(settings, actual.own, core.QueueGroupKeyNames()); len(g.Topics)+len(actual.topics) == 0 &&
		p.creatorOf("") == byEither && len(change.set)+len(change.unset) > 0 {
		p.leaveInDoubt(KindGroup, name, g.path, "unchanged", "pulsectl queue alter")
	}
	for _, topic := range g.Topics {
		if !p.Standby && !p.leftToMirror(topic) && !slices.Contains(actual.topics, topic) {
			p.leave(KindGroup, name, g.path, "stays off %s, because it also reads a topic that is left to a mirror; start its workers, or apply the file again after the promotion", topic)
		}
	}
}

func (p *planner) leaveInDoubt(kind, name string, at path, state, command string) {
	p.leave(kind, name, at, "stays %s, because topic %s is a mirror or demoted, so this cluster may be a standby. If it is, add --standby. If it is active, finish the promotion, or run %s and apply the file again",
		state, p.role.mirrors[0], command)
}

// noteMirrors says which parts of the wanted state the plan leaves out.
func (p *planner) noteMirrors() {
	switch {
	case p.Standby || len(p.role.mirrors) > 0 && p.mirrorsEverything():
		p.notes = append(p.notes, "this cluster is a standby, so creating topics is left to its mirror, along with their groups, schedules and copied settings")
	case len(p.role.mirrors) > 0:
		p.notes = append(p.notes, "the groups, schedules and copied settings of mirrored or demoted topics, such as "+p.role.mirrors[0]+", are left to their mirror")
	}
}
