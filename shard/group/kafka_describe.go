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
		if e.classic != nil && e.classic.phase == classicStable {
			g.Protocol, member.MemberAssignment = e.classic.protocol, m.classic.assignment
			member.ProtocolMetadata, _ = m.classic.metadata(g.Protocol)
		}
		g.Members = append(g.Members, member)
	}
	switch {
	case e.classic == nil:
		c.reply(r, e, e.describeAsClassic(&g), nil)
	case e.wide && e.classic.phase == classicStable:
		c.reply(r, e, describePacked(&g, e.names.list), nil)
	default:
		c.reply(r, e, &g, nil)
	}
	return nil
}

// describePacked has the reactor unpack the members' metadata and assignments.
func describePacked(g *kmsg.DescribeGroupsResponseGroup, names []string) *mail.WideDescription {
	size := 0
	for i := range g.Members {
		size += packed(g.Members[i].ProtocolMetadata).unpackedLen()
	}
	return &mail.WideDescription{SubscriptionBytes: size, Build: func(withSubscriptions bool) any {
		for i := range g.Members {
			switch m := &g.Members[i]; {
			case withSubscriptions:
				m.ProtocolMetadata = unpacker{m.ProtocolMetadata, names}.bytes()
			case g.ProtocolType == consumerProtocolType:
				m.ProtocolMetadata = []byte(emptyConsumerBytes)
			default:
				m.ProtocolMetadata = nil
			}
			g.Members[i].MemberAssignment = unpacker{g.Members[i].MemberAssignment, names}.bytes()
		}
		return g
	}}
}

// describeAsClassic completes the description of a group with broker-side assignment.
func (g *Group) describeAsClassic(described *kmsg.DescribeGroupsResponseGroup) any {
	assignments := g.assignments()
	return describeMembers(g, described,
		func(names []string) []byte { return (&kmsg.ConsumerMemberMetadata{Topics: names}).AppendTo(nil) },
		func(i int, metadata []byte) {
			var assigned kmsg.ConsumerMemberAssignment
			for _, t := range assignments[i].Topics {
				assigned.Topics = append(assigned.Topics,
					kmsg.ConsumerMemberAssignmentTopic{Topic: t.Name, Partitions: partitionNumbers(t)})
			}
			m := &described.Members[i]
			described.Protocol, m.MemberAssignment, m.ProtocolMetadata = "uniform", assigned.AppendTo(nil), metadata
		})
}

// describeMembers returns the body of a response. It calls encode with the names of each subscription, and
// complete for each member. For a wide group, the reactor makes those calls, so they must not use the group.
func describeMembers[T any](g *Group, described any, encode func(names []string) T, complete func(member int, names T)) any {
	table, size := g.names.list, 0
	spans, subscribed := make([][]span, len(g.subscriptions)), make([]int, len(g.Members))
	for i, s := range g.subscriptions {
		s.index, spans[i], size = i, s.names, size+s.members*s.namesSize
	}
	for i, m := range g.Members {
		subscribed[i] = m.subscription.index
	}
	build := func(withSubscriptions bool) any {
		if !withSubscriptions {
			clear(spans)
		}
		encoded := make([]T, len(spans))
		for i := range spans {
			encoded[i] = encode(sortedNames(table, spans[i]))
		}
		for member, i := range subscribed {
			complete(member, encoded[i])
		}
		return described
	}
	if g.wide {
		return &mail.WideDescription{SubscriptionBytes: size, Build: build}
	}
	return build(true)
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
	for _, m := range e.Members {
		g.Members = append(g.Members, kmsg.ConsumerGroupDescribeResponseGroupMember{
			MemberID: m.ID, InstanceID: nullable(m.Instance), MemberEpoch: kafkaEpoch(e.newestEpoch(m)),
			ClientID: m.Client, ClientHost: kafkaHost(m.Host), MemberType: 1,
			SubscribedTopicRegex: new(m.subscription.pattern)})
	}
	held := e.partitionsByMember(true, func(p *Partition) *Member { return p.Holder })
	targets := e.partitionsByMember(false, func(p *Partition) *Member { return p.Target })
	c.reply(r, e, describeMembers(e.Group, &g, func(names []string) []string { return names },
		func(i int, names []string) {
			m := &g.Members[i]
			m.SubscribedTopics, m.Assignment, m.TargetAssignment = names, kafkaAssignment(held[i]), kafkaAssignment(targets[i])
		}), nil)
	return nil
}

func kafkaAssignment(topics []proto.AssignedTopic) (a kmsg.Assignment) {
	for _, t := range topics {
		a.TopicPartitions = append(a.TopicPartitions, kmsg.AssignmentTopicPartition{
			TopicID: t.TopicID, Topic: t.Name, Partitions: partitionNumbers(t)})
	}
	return a
}

// kafkaHost is an address as Kafka shows it: a slash, and no port.
func kafkaHost(address string) string {
	if i := strings.LastIndexByte(address, ':'); i >= 0 {
		address = address[:i]
	}
	return "/" + strings.Trim(address, "[]")
}

// describedAssignments returns the members' assignments for DESCRIBE_GROUP.
func (g *Group) describedAssignments(catalog Catalog) (all []proto.GroupAssignment) {
	if g.classic == nil {
		return g.assignments()
	}
	for _, m := range g.Members {
		all = append(all, g.classicAssignment(m, catalog))
	}
	return all
}

// classicAssignment returns the leader's assignment for a member, limited to partitions that exist.
func (g *Group) classicAssignment(m *Member, catalog Catalog) proto.GroupAssignment {
	shown := proto.GroupAssignment{Version: m.Version, Settled: g.Stable()}
	var decoded kmsg.ConsumerMemberAssignment
	if g.classic.protocolType != consumerProtocolType || g.classic.phase == classicSyncing ||
		decoded.UnsafeReadFrom(g.decode(m.classic.assignment)) != nil {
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
	used := g.names.usage()
	for _, m := range g.Members {
		if m.classic == nil {
			continue
		}
		var decoded kmsg.ConsumerMemberMetadata
		switch metadata := m.classic.protocols[0].Metadata; {
		case g.classic.protocolType != consumerProtocolType, g.isOutlined(m):
			return nil, false
		case g.wide && packed(metadata).addTopics(used):
		case g.decodedLen(metadata) > core.GroupRecordBytesMax, decoded.ReadFrom(g.decode(metadata)) != nil:
			return nil, false
		}
		for _, name := range decoded.Topics {
			names[name] = true
		}
	}
	for i := range used.each {
		names[g.names.list[i]] = true
	}
	return names, true
}
