package spec

import (
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// planDeletions deletes the topics that are pruned. The broker refuses to delete a dead-letter topic that is
// in use, so each is deleted after the topics that use it.
func (p *planner) planDeletions() {
	pruned := deadLettersFirst(slices.DeleteFunc(sortedKeys(p.actual.topics), p.remains),
		func(name string) string { return p.actual.topics[name].own[keyDeadLetter] })
	for _, name := range slices.Backward(pruned) {
		p.add(Change{Kind: KindTopic, Name: name, Text: "delete", Loss: "it deletes the topic's messages",
			item: pulsemq.ChangeItem{Op: proto.ChangeOpDeleteTopic, Name: name}})
	}
}
