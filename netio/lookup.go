package netio

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// CheckMayLead is like CheckLeader, but leaves the decision to the shard if this node has a replica. The
// shard learns of a new leader first, and holds requests while it takes over.
func (r *Reactor) CheckMayLead(p *core.TopicPartition) *proto.Error {
	if p.Leader == r.settings.NodeID || slices.Contains(p.Voters, r.settings.NodeID) {
		return nil
	}
	return r.CheckLeader(p)
}

// CheckLeader returns an error if this node does not lead the partition.
func (r *Reactor) CheckLeader(p *core.TopicPartition) *proto.Error {
	if p.Leader == r.settings.NodeID {
		return nil
	}
	return &proto.Error{
		Code: proto.CodeNotLeader,
		Text: fmt.Sprintf("node %d is the partition's leader", p.Leader),
		Leader: &proto.LeaderHint{NodeID: uint32(p.Leader), LeaderEpoch: int32(p.LeaderEpoch),
			Address: core.HintAddress(r.view.Brokers(), p.Leader)},
	}
}

// Topic finds a topic by name or ID. Exactly one of the two must be given.
func (r *Reactor) Topic(name string, id [16]byte) (*core.Topic, *proto.Error) {
	byID := core.TopicID(id) != core.TopicID{}
	switch {
	case byID == (name != ""):
		return nil, proto.CodeInvalidRequest.Errorf("specify exactly one of the topic's name and its ID")
	case byID:
		if topic := r.view.TopicByID(core.TopicID(id)); topic != nil {
			return topic, nil
		}
		return nil, r.UnlessStale(UnknownTopicID(core.TopicID(id)))
	}
	if topic := r.view.TopicByName(name); topic != nil {
		return topic, nil
	}
	return nil, r.UnlessStale(UnknownTopicName(name))
}

// Stale reports whether this node has lost contact with its cluster, so its metadata may be
// outdated.
func (r *Reactor) Stale() bool { return r.views.Stale() != "" }

// IsCutOff reports whether most of the cluster is silent.
func (r *Reactor) IsCutOff() bool {
	silent := len(r.Silent())
	return silent > 0 && 2*silent > len(r.view.Brokers())
}

// OthersKnowBetter reports whether a client should ask another node for a topic that this one can't find. Unlike
// Stale, it is true before a new topic's creator gets its response, and false if all nodes have stalled alike.
// A minority of the nodes stays current if it includes most of the metadata voters.
func (r *Reactor) OthersKnowBetter() bool {
	return r.views.Ahead() != 0 || r.IsCutOff() && !r.views.Quorum()
}

// LeftBehindBy returns a node that has continued since this one stopped applying metadata changes, or 0.
func (r *Reactor) LeftBehindBy() core.NodeID {
	if !r.Stale() {
		return 0
	}
	return r.views.Ahead()
}

// StaleReason says why this node's metadata may be outdated, or returns "" if it is current.
func (r *Reactor) StaleReason() string {
	reason := r.views.Stale()
	if reason == "" && r.OthersKnowBetter() {
		return "it is not keeping up with the other nodes"
	}
	return reason
}

// UnlessStale returns e, unless it reports an unknown topic or partition while the metadata may be
// outdated. The topic or partition may have been created since, so the client gets a retriable error
// instead.
func (r *Reactor) UnlessStale(e *proto.Error) *proto.Error {
	reason := r.StaleReason()
	if reason == "" || e.Code != proto.CodeUnknownTopic && e.Code != proto.CodeInvalidPartition {
		return e
	}
	return proto.CodeNotLeader.Errorf("node %d cannot find the topic or partition; its metadata may be out of date because %s; try another node",
		r.settings.NodeID, reason)
}

// UnknownTopicID returns the error for a topic ID that does not exist.
func UnknownTopicID(id core.TopicID) *proto.Error {
	return proto.CodeUnknownTopic.Errorf("no topic has the ID %v; refresh the metadata", id)
}

// UnknownTopicName returns the error for a topic name that does not exist.
func UnknownTopicName(name string) *proto.Error {
	// Coordinator topics, schedule topics and archives have reserved names, and are created on first use.
	target, _ := proto.ScheduledFor(name)
	if problem := core.TopicNameProblem(target); problem != "" && !core.IsCoordinatorTopic(name) && !core.IsArchiveTopic(name) {
		return &proto.Error{Code: proto.CodeInvalidName, Text: problem}
	}
	return proto.CodeUnknownTopic.Errorf("there is no topic %s", core.Quote(name))
}

func invalidPartition(topic *core.Topic, number uint32) *proto.Error {
	return LimitError(proto.CodeInvalidPartition, len(topic.Partitions),
		"partition %d of topic %s does not exist: the topic has partitions 0 to %d",
		number, core.Quote(topic.Name), len(topic.Partitions)-1)
}
