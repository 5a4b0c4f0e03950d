package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A topic can prefer racks for its leaders. The planner keeps one replica of each partition in those racks,
// and balances the leaders among the nodes there that may lead. A pin takes precedence. See ADR 15.

const keyLeaderRacks = proto.TopicConfigLeaderRacks

// LeaderRacksSet sets the cluster's default for leader.racks, and starts balancing.
type LeaderRacksSet struct {
	Racks string
}

func (*LeaderRacksSet) kind() uint8              { return kindLeaderRacksSet }
func (c *LeaderRacksSet) append(b []byte) []byte { return appendText(b, c.Racks) }
func (c *LeaderRacksSet) decode(r *reader)       { c.Racks = r.text() }

func (m *Metadata) planLeaderRacks(racks string) (Command, *proto.Error) {
	config, errs := core.ParseTopicConfig(map[string]string{keyLeaderRacks: racks}, m.Defaults())
	if errs = append(errs, m.unknownRackErrors(racks)...); len(errs) > 0 {
		return nil, proto.CodeInvalidRequest.Errorf("%s", errs.Error())
	}
	return &LeaderRacksSet{config.LeaderRacks}, nil
}

// setDefaultRacks changes the cluster-wide defaults. Only a standalone broker has none.
func (m *Metadata) setDefaultRacks(racks string, change *Change) {
	if m.defaults == nil || m.defaults.config.LeaderRacks == racks {
		return
	}
	settings := slices.DeleteFunc(slices.Clone(m.defaults.settings), func(s Setting) bool { return s.Key == keyLeaderRacks })
	settings = append(settings, Setting{keyLeaderRacks, racks})
	sortSettings(settings)
	m.defaultsSet(&DefaultsSet{settings}, change)
}

// unknownRackErrors reports the first rack in a list that has no node. The list may be malformed.
func (m *Metadata) unknownRackErrors(racks string) core.ConfigErrors {
	var known []string
	for i := range m.nodes {
		if rack := m.nodes[i].Rack; rack != "" && !slices.Contains(known, rack) {
			known = append(known, rack)
		}
	}
	for _, rack := range core.SplitRacks(strings.TrimSpace(racks)) {
		if !slices.Contains(known, rack) {
			return core.ConfigErrors{{Key: keyLeaderRacks, Value: racks, Problem: fmt.Sprintf(
				"no cluster node is in rack %s (known racks: %s); use a comma-separated list of known racks without spaces, or set broker.rack on the nodes first",
				core.Quote(rack), cmp.Or(strings.Join(known, ", "), "none"))}}
		}
	}
	return nil
}

// inRacks reports whether the node is in one of a comma-separated list of racks.
func (n *Node) inRacks(racks string) bool {
	for rack := range strings.SplitSeq(racks, ",") {
		if rack != "" && rack == n.Rack {
			return true
		}
	}
	return false
}

// InLeaderRacks reports whether a partition's topic prefers a node's rack. It is false if the topic has no preference.
func (m *Metadata) InLeaderRacks(id core.PartitionID, node core.NodeID) bool {
	topic, _, _ := m.Partition(id)
	n := m.Node(node)
	return topic != nil && n != nil && n.inRacks(topic.Config.LeaderRacks)
}

// preference returns 1 if any of the nodes is in one of the racks, and otherwise 0.
func (p *planner) preference(racks string, nodes ...int) int {
	for _, at := range nodes {
		if p.nodes[at].inRacks(racks) {
			return 1
		}
	}
	return 0
}

// hasBetterRack reports whether a node is outside a partition's preferred racks, although a voter in them may lead.
func (p *planner) hasBetterRack(move *Move, than int) bool {
	racks := move.Topic.Config.LeaderRacks
	return racks != "" && !p.nodes[than].inRacks(racks) && slices.ContainsFunc(move.Voters, func(id core.NodeID) bool {
		n := &p.nodes[p.at(id)]
		return n.mayLead && n.inRacks(racks)
	})
}
