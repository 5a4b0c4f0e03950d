package spec

import (
	"context"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
)

// planDeletions deletes the topics that are pruned. The broker refuses to delete a dead-letter topic that is
// in use, so each is deleted after the topics that use it.
func (p *planner) planDeletions() {
	pruned := deadLettersFirst(slices.DeleteFunc(sortedKeys(p.actual.topics), p.remains),
		func(name string) string { return p.actual.topics[name].own[keyDeadLetter] })
	for _, name := range slices.Backward(pruned) {
		id := p.actual.topics[name].id
		needs := []need{onTopic(name, access.Delete)}
		p.add(Change{Kind: KindTopic, Name: name, Text: "delete", Loss: "it deletes the topic's messages", needs: needs,
			send: func(ctx context.Context, a *pulsemq.Admin) error { return a.DeleteTopicID(ctx, id) }})
	}
	for _, name := range sortedKeys(p.actual.topics) {
		target := p.actual.topics[name].own[keyDeadLetter]
		_, wanted := p.wanted.Topics[name]
		copied := wanted && p.actual.topics[name].isMirror() && p.Mirrored(keyDeadLetter) // so the file doesn't change it
		if (!wanted && p.remains(name) || copied) && slices.Contains(pruned, target) {
			p.problems.add(nil, "--prune can't delete topic %s, because it is the dead-letter topic of topic %s: add it to the file, or ignore it too",
				target, name)
		}
	}
	for _, name := range sortedKeys(p.actual.groups) {
		target := p.actual.groups[name].own[keyDeadLetter]
		if _, wanted := p.wanted.Groups[name]; (!wanted && !p.resetsGroup(name) || p.groupLeftToMirror(name)) && slices.Contains(pruned, target) {
			p.problems.add(nil, "--prune can't delete topic %s, because it is the dead-letter topic of group %q: add the topic to the file, or change the group",
				target, name)
		}
	}
}
