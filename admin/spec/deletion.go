package spec

import (
	"context"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// planDeletions deletes the topics that are pruned. The broker refuses to delete a dead-letter topic that is
// in use, so each is deleted after the topics that use it.
func (p *planner) planDeletions() {
	pruned := deadLettersFirst(slices.DeleteFunc(sortedKeys(p.actual.topics), p.remains),
		func(name string) string { return p.actual.topics[name].own[keyDeadLetter] })
	for _, name := range slices.Backward(pruned) {
		id := p.actual.topics[name].id
		p.add(Change{Kind: KindTopic, Name: name, Text: "delete", Loss: "it deletes the topic's messages",
			send: func(ctx context.Context, a *pulsemq.Admin) error { return a.DeleteTopicID(ctx, id) }})
	}
	for _, name := range sortedKeys(p.actual.groups) {
		target := p.actual.groups[name].own[keyDeadLetter]
		if _, wanted := p.wanted.Groups[name]; !wanted && !p.resetsGroup(name) && slices.Contains(pruned, target) {
			p.problems.add(nil, "--prune can't delete topic %s, because it is the dead-letter topic of group %q: add the topic to the file, or change the group",
				target, name)
		}
	}
}
