package group

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Every group can be described through both protocols, whichever its members use.

// consumerProtocolType identifies classic members whose metadata and assignments can be decoded.
const consumerProtocolType = "consumer"

var classicPhaseNames = [...]string{classicEmpty: "Empty", classicJoining: "PreparingRebalance",
	classicSyncing: "CompletingRebalance", classicStable: "Stable"}

// kafkaListing describes a group in Kafka's terms.
func (e *groupState) kafkaListing() kmsg.ListGroupsResponseGroup {
	g := kmsg.ListGroupsResponseGroup{Group: e.Name, ProtocolType: consumerProtocolType,
		GroupType: "consumer", GroupState: "Stable"}
	if e.Kind == Queue {
		g.ProtocolType, g.GroupType = "share", "share"
	}
	switch {
	case e.classic != nil:
		g.ProtocolType, g.GroupType = e.classic.protocolType, "classic"
		g.GroupState = classicPhaseNames[e.classic.phase]
	case e.state() == proto.GroupStateEmpty:
		g.GroupState = "Empty"
	case e.state() == proto.GroupStateMoving:
		g.GroupState = "Reconciling"
	}
	return g
}

func (c *Coordinator) listKafka(r *mail.Request, b *kmsg.ListGroupsRequest) {
	c.reply(r, nil, filterListing(c.kafkaListings(), b), nil)
}

func (c *Coordinator) kafkaListings() (groups []kmsg.ListGroupsResponseGroup) {
	for _, name := range c.sorted {
		groups = append(groups, c.ByName[name].kafkaListing())
	}
	return groups
}

// filterListing returns a copy of the groups that a request selects.
func filterListing(all []kmsg.ListGroupsResponseGroup, b *kmsg.ListGroupsRequest) (groups []kmsg.ListGroupsResponseGroup) {
	states, types := nameFilter(b.StatesFilter), nameFilter(b.TypesFilter)
	for _, g := range all {
		if states(g.GroupState) && types(g.GroupType) {
			groups = append(groups, g)
		}
	}
	return groups
}

// nameFilter matches the names case-insensitively, or everything if there are none.
func nameFilter(names []string) func(string) bool {
	wanted := make(map[string]bool)
	for _, name := range names {
		wanted[strings.ToLower(name)] = true
	}
	return func(name string) bool { return len(wanted) == 0 || wanted[strings.ToLower(name)] }
}

// describeClassic handles DescribeGroups. Groups with broker-side assignment are described as
// classic groups, for tools that support only those.
func (c *Coordinator) describeClassic(r *mail.Request, name string) *proto.Error {
	e := c.ByName[name]
	if e == nil {
		return unknownGroup(name)
	}
	g, listing := kmsg.NewDescribeGroupsResponseGroup(), e.kafkaListing()
	g.Group, g.State, g.ProtocolType = name, listing.GroupState, listing.ProtocolType
	if e.classic == nil && e.state() == proto.GroupStateMoving {
		g.State = classicPhaseNames[classicSyncing]
	}
	for _, m := range e.Members {
		member := kmsg.DescribeGroupsResponseGroupMember{MemberID: m.ID,
			InstanceID: nullable(m.Instance), ClientID: m.Client, ClientHost: kafkaHost(m.Host)}
		switch {
		case e.classic == nil:
			var assigned kmsg.ConsumerMemberAssignment
			for _, t := range assignment(e.Group, m).Topics {
				assigned.Topics = append(assigned.Topics,
					kmsg.ConsumerMemberAssignmentTopic{Topic: t.Name,
						Partitions: partitionNumbers(t)})
			}
			g.Protocol, member.MemberAssignment = "uniform", assigned.AppendTo(nil)
			member.ProtocolMetadata = (&kmsg.ConsumerMemberMetadata{Topics: m.Names}).AppendTo(nil)
		case e.classic.phase == classicStable:
			g.Protocol, member.MemberAssignment = e.classic.protocol, m.classic.assignment
			member.ProtocolMetadata, _ = m.classic.metadata(g.Protocol)
		}
		g.Members = append(g.Members, member)
	}
	c.reply(r, e, &g, nil)
	return nil
}

// describeConsumer handles ConsumerGroupDescribe. On "not found", clients fall back to
// DescribeGroups.
func (c *Coordinator) describeConsumer(r *mail.Request, name string, kind Kind) *proto.Error {
	e := c.ByName[name]
	if e == nil || e.classic != nil || e.Kind != kind {
		return proto.CodeUnknownGroup.Errorf("there is no group %s that uses this protocol",
			core.Quote(name))
	}
	g := kmsg.NewConsumerGroupDescribeResponseGroup()
	g.Group, g.State, g.AssignorName = name, e.kafkaListing().GroupState, "uniform"
	g.Epoch, g.AssignmentEpoch = kafkaEpoch(e.Epoch), kafkaEpoch(e.Epoch)
	where := func(holds func(*Partition) bool) (a kmsg.Assignment) {
		for _, t := range partitionsWhere(e.Group, holds) {
			a.TopicPartitions = append(a.TopicPartitions, kmsg.AssignmentTopicPartition{
				TopicID: t.TopicID, Topic: t.Name, Partitions: partitionNumbers(t)})
		}
		return a
	}
	for _, m := range e.Members {
		g.Members = append(g.Members, kmsg.ConsumerGroupDescribeResponseGroupMember{
			MemberID: m.ID, InstanceID: nullable(m.Instance), MemberEpoch: kafkaEpoch(e.newestEpoch(m)),
			ClientID: m.Client, ClientHost: kafkaHost(m.Host), MemberType: 1,
			SubscribedTopics: m.Names, SubscribedTopicRegex: new(m.Pattern),
			Assignment: where(func(p *Partition) bool {
				return p.Holder == m || p.HasWorker(m)
			}),
			TargetAssignment: where(func(p *Partition) bool { return p.Target == m }),
		})
	}
	c.reply(r, e, &g, nil)
	return nil
}

// kafkaHost is an address as Kafka shows it: a slash, and no port.
func kafkaHost(address string) string {
	if i := strings.LastIndexByte(address, ':'); i >= 0 {
		address = address[:i]
	}
	return "/" + strings.Trim(address, "[]")
}

// describedAssignment returns a member's assignment for DESCRIBE_GROUP. For a classic member, it is
// the leader's assignment, limited to partitions that exist.
func describedAssignment(g *Group, m *Member, catalog Catalog) proto.GroupAssignment {
	if g.classic == nil {
		return assignment(g, m)
	}
	shown := proto.GroupAssignment{Version: m.Version, Settled: g.Stable()}
	var decoded kmsg.ConsumerMemberAssignment
	if g.classic.protocolType != consumerProtocolType ||
		decoded.ReadFrom(m.classic.assignment) != nil {
		return shown
	}
	for _, t := range decoded.Topics {
		topic := catalog.TopicByName(t.Topic)
		if topic == nil {
			continue
		}
		assigned := proto.AssignedTopic{TopicID: topic.ID, Name: topic.Name}
		slices.Sort(t.Partitions)
		for _, number := range slices.Compact(t.Partitions) {
			if number >= 0 && int(number) < len(topic.Partitions) {
				assigned.Partitions = append(assigned.Partitions,
					proto.AssignedPartition{Partition: uint32(number), OwnerEpoch: m.Version})
			}
		}
		shown.Topics = append(shown.Topics, assigned)
	}
	slices.SortFunc(shown.Topics, func(a, b proto.AssignedTopic) int {
		return cmp.Compare(a.Name, b.Name)
	})
	return shown
}

// subscribed returns the topics that members read, or false if their protocol is opaque.
func (g *Group) subscribed() (map[string]bool, bool) {
	names := make(map[string]bool)
	for _, t := range g.Topics {
		names[t.Name] = true
	}
	for _, m := range g.Members {
		if m.classic == nil {
			continue
		}
		var decoded kmsg.ConsumerMemberMetadata
		if g.classic.protocolType != consumerProtocolType ||
			decoded.ReadFrom(m.classic.protocols[0].Metadata) != nil {
			return nil, false
		}
		for _, name := range decoded.Topics {
			names[name] = true
		}
	}
	return names, true
}
