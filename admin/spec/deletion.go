package spec

import (
	"context"
	"errors"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// planDeletions deletes the topics that are pruned, and the unused ones that are in a mirror's way. The broker
// refuses to delete a dead-letter topic that is in use, so each is deleted after the topics that use it.
func (p *planner) planDeletions() {
	doomed := slices.DeleteFunc(sortedKeys(p.actual.topics), func(name string) bool {
		return p.remains(name) && !p.blocksMirror(name)
	})
	doomed = deadLettersFirst(doomed, func(name string) string { return p.actual.topics[name].own[keyDeadLetter] })
	slices.Reverse(doomed)
	p.releaseDeadLetterTopics(doomed)
	for _, name := range doomed {
		if p.blocksMirror(name) {
			p.makeWayForMirror(name)
			continue
		}
		id := p.actual.topics[name].id
		p.add(Change{Kind: KindTopic, Name: name, Text: "delete", Loss: "it deletes the topic's messages",
			send: func(ctx context.Context, a *pulsemq.Admin) error { return a.DeleteTopicID(ctx, id) }})
	}
}

// blocksMirror reports whether a standby has an ordinary topic where its mirror has to create a copy.
func (p *planner) blocksMirror(name string) bool {
	t, exists := p.actual.topics[name]
	return exists && !t.isMirror() && p.leftToMirror(name)
}

// releaseDeadLetterTopics deals with the groups that would still use one of the doomed topics.
func (p *planner) releaseDeadLetterTopics(doomed []string) {
	for _, name := range sortedKeys(p.actual.groups) {
		target := p.actual.groups[name].own[keyDeadLetter]
		_, wanted := p.wanted.Groups[name]
		switch {
		case !slices.Contains(doomed, target):
		case p.groupLeftToMirror(name) && p.blocksMirror(target): // the mirror sets it again
			p.alterGroup(name, nil, settingsChange{unset: []string{keyDeadLetter}})
		case !wanted && !p.resetsGroup(name):
			p.problems.add(nil, "topic %s can't be deleted, because it is the dead-letter topic of group %q: add the topic to the file, or change the group",
				target, name)
		}
	}
}

// makeWayForMirror deletes a topic only if it has never had a message, so --standby can't harm the wrong cluster.
func (p *planner) makeWayForMirror(name string) {
	actual, at := p.actual.topics[name], p.wanted.Topics[name].path
	switch {
	case actual.promoted:
		p.problems.add(at, "topic %s has been promoted, so this cluster is no longer a standby: remove --standby", name)
	case !actual.unused:
		p.problems.add(at, "topic %s has had messages or is unavailable, so a mirror can't replace it: if this is the standby, run pulsectl topic delete %[1]s", name)
	}
	p.add(Change{Kind: KindTopic, Name: name, Text: "delete the empty topic, so that the mirror can create it", at: at,
		send: func(ctx context.Context, a *pulsemq.Admin) error {
			now, err := readTopic(ctx, a, name, true)
			if err != nil {
				return err
			}
			if !now.unused {
				return errors.New("the topic has just received a message, or has become unavailable")
			}
			return a.DeleteTopicID(ctx, actual.id)
		}})
}
