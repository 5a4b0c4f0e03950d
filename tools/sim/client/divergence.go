package client

import (
	"log/slog"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Only the first of these explains the others.
const (
	uncleanElection = "a partition is continuing without some of its replicas; messages may be lost"
	divergedReplica = "this replica has messages that its leader has discarded, so it will be replaced by a copy from the leader"
	setAsideReplica = "a replica has acknowledged messages that its leader lacks; it stops replicating so that they are kept"
)

// checkDivergence checks the log lines about replicas that disagree with their leader.
func (c *Cluster) checkDivergence(n *world.Node, r slog.Record) {
	switch {
	case r.Message == uncleanElection:
		c.topicOf(r).unclean = true
	case (r.Message == divergedReplica || r.Message == setAsideReplica) && !c.topicOf(r).mayDiverge():
		c.Fail("%v has committed entries of %s that its leader lacks", n, c.topicOf(r).Name)
	case r.Message == setAsideReplica: // the topic's durability was raised after the election
		c.After(1e6, func() { c.allowCopy(c.topicOf(r)) })
	}
}

// mayDiverge reports whether an unclean election explains a diverged replica. Nothing explains one
// on a topic that was always sync.
func (t *Topic) mayDiverge() bool { return t.unclean && t.Level != proto.DurabilitySync }

// topicOf returns the topic named in a log line.
func (c *Cluster) topicOf(r slog.Record) *Topic {
	for a := range r.Attrs {
		for _, t := range c.AllTopics() {
			if a.Key == "topic" && a.Value.String() == t.Name {
				return t
			}
		}
	}
	return &Topic{Name: GroupsTopic, Owner: c}
}

// allowCopy lowers a topic's durability, so that a replica that was set aside takes a copy. No
// checker is relaxed: the topic was below sync before, and its history is held to its lowest level.
func (c *Cluster) allowCopy(t *Topic) {
	t.Owner.Configure(t, "durability", "batch", func() {})
}
