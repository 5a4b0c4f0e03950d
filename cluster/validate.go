package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Rules are the broker's own inputs to planning, in addition to the replicated state.
type Rules struct {
	// Node is the broker that places partitions.
	Node core.NodeID
	// PartitionsDefault and ReplicasDefault are used when a request gives 0.
	PartitionsDefault uint32
	ReplicasDefault   uint16 // 0 is auto
	// GroupsPartitions replaces core.GroupsPartitions in a simulation, unless it is 0.
	GroupsPartitions uint32
	// Down reports whether another node is unreachable. If it is nil, all nodes are up.
	Down func(core.NodeID) bool
	// Slow reports whether a node is too slow to lead. It may be nil.
	Slow func(core.NodeID) bool
	// Usage holds the nodes' reports. It is nil on a standalone broker.
	Usage Usage
	// Proposed has the placements of the new topics that this node has proposed but not applied yet.
	Proposed []Placement
	// Recent is shared by the placements of a batch, or is nil.
	Recent *RecentLoad
	// Assignment has the nodes that the client chose for each new partition, or is nil.
	Assignment [][]core.NodeID
}

// Conditions returns what this node knows about the others.
func (r Rules) Conditions() Conditions {
	return Conditions{Fit: r.Up, Avoid: r.Slow, Usage: r.Usage, Proposed: r.Proposed, Recent: r.Recent}
}

// Up reports whether a node is alive, as far as this node knows.
func (r Rules) Up(node core.NodeID) bool { return node == r.Node || r.Down == nil || !r.Down(node) }

// PlanCreate validates a request against the state and returns the command that carries it out. All
// invalid settings are reported at once.
func (m *Metadata) PlanCreate(r *proto.CreateTopicRequest, id core.TopicID,
	rules Rules) (*TopicCreate, *proto.Error) {
	if problem := core.TopicNameProblem(r.Name); problem != "" {
		return nil, proto.CodeInvalidName.Errorf("%s", problem)
	}
	partitions := cmp.Or(r.Partitions, rules.PartitionsDefault)
	if err := cmp.Or(m.checkNameUnused(r.Name), m.partitionsAllowed(r.Name, partitions, 0, nil)); err != nil {
		return nil, err
	}
	// Check the replication factor only if the request specifies one. Otherwise the topic gets the
	// default factor, even if the cluster has too few brokers for it.
	if err := m.factorAllowed(r.Name, r.Replicas); err != nil {
		return nil, err
	}
	replicas := cmp.Or(r.Replicas, m.factorDefault(rules))
	given, errs := parseTopicSettings(r.Configs, nil)
	if err := m.configAllowed(r.Name, given, core.TopicConfig{}, errs); err != nil {
		return nil, err
	}
	placement, err := m.place(int(partitions), &core.Topic{Replicas: int(replicas), Overrides: given}, rules)
	if err != nil {
		return nil, err
	}
	return &TopicCreate{
		Topic: id, Name: r.Name, Partitions: partitions, Replicas: replicas, Leader: rules.Node,
		Overrides: settingsOf(given), Placement: placement,
	}, nil
}

// PlanDelete is like PlanCreate, for a deletion.
func (m *Metadata) PlanDelete(r *proto.DeleteTopicRequest) (*TopicDelete, *proto.Error) {
	topic, err := m.topicNamed(r.Name, r.TopicID)
	if err != nil {
		return nil, err
	}
	if err := m.checkNotDeadLetterTopic(topic); err != nil {
		return nil, err
	}
	if err := m.checkRouteMayEnd(topic.Name, topic.Config.Queue.DeadLetterTopic, ""); err != nil {
		return nil, err
	}
	return &TopicDelete{Topic: topic.ID}, nil
}

// PlanAlter is like PlanCreate, for a change. It also returns the topic before the change.
func (m *Metadata) PlanAlter(r *proto.AlterTopicRequest, rules Rules) (*TopicAlter, *core.Topic,
	*proto.Error) {
	topic, err := m.topicNamed(r.Name, r.TopicID)
	if err != nil {
		return nil, nil, err
	}
	if err := m.newCountAllowed(topic, r.Partitions, nil); err != nil {
		return nil, nil, err
	}
	set, errs := parseTopicSettings(r.Set, r.Unset)
	after := maps.Clone(topic.Overrides)
	for _, key := range r.Unset {
		delete(after, key)
	}
	maps.Copy(after, set)
	if err := m.configAllowed(topic.Name, after, topic.Config, errs); err != nil {
		return nil, nil, err
	}
	target := strings.TrimSpace(after[proto.TopicConfigDeadLetterTopic])
	if err := m.checkRouteMayEnd(topic.Name, topic.Config.Queue.DeadLetterTopic, target); err != nil {
		return nil, nil, err
	}
	added := max(0, int(r.Partitions)-len(topic.Partitions))
	altered := *topic
	altered.Overrides = after
	placement, err := m.place(added, &altered, rules)
	if err != nil {
		return nil, nil, err
	}
	return &TopicAlter{Topic: topic.ID, Set: settingsOf(set), Unset: slices.Sorted(slices.Values(r.Unset)),
		Partitions: r.Partitions, Leader: rules.Node, Placement: placement}, topic, nil
}

// PlanRegister returns the command that binds the node to its data directory, or nil if it is
// already bound.
func (m *Metadata) PlanRegister(node core.NodeID, directoryID [16]byte) (*NodeRegister, error) {
	if n := m.Node(node); n != nil && n.DirectoryID == directoryID {
		return nil, nil
	}
	if err := m.nodeAllowed(node, directoryID); err != nil {
		return nil, err
	}
	return &NodeRegister{Node: node, DirectoryID: directoryID}, nil
}

// nodeAllowed rejects two data directories with one node ID, and two IDs for one directory.
func (m *Metadata) nodeAllowed(node core.NodeID, directoryID [16]byte) *proto.Error {
	for _, n := range m.nodes {
		if n.ID == node && n.DirectoryID != directoryID && !n.Vacant() {
			return proto.CodeInvalidRequest.Errorf(
				"node ID %d is registered with data directory %x, but this directory is %x: start the node with its original directory, or add it with a new ID",
				node, n.DirectoryID, directoryID)
		}
		if n.ID != node && n.DirectoryID == directoryID {
			return proto.CodeInvalidRequest.Errorf(
				"this data directory (%x) belongs to node id %d but was started as node %d: set broker.node-id back to %d",
				directoryID, n.ID, node, n.ID)
		}
	}
	return m.Retired(node, directoryID)
}

// checkNameUnused rejects a name that is taken.
func (m *Metadata) checkNameUnused(name string) *proto.Error {
	if topic, taken := m.byName.get(name); taken {
		return proto.CodeTopicExists.Errorf("topic %s already exists (%d partitions, ID %v); nothing was changed",
			core.Quote(name), len(topic.Partitions), topic.ID)
	}
	return nil
}

// topicNamed finds a topic by name or by ID. Exactly one of the two must be given.
func (m *Metadata) topicNamed(name string, id core.TopicID) (*core.Topic, *proto.Error) {
	byID := id != core.TopicID{}
	if byID == (name != "") {
		return nil, proto.CodeInvalidRequest.Errorf("specify exactly one of the topic's name and its ID")
	}
	topic, ok := m.byName.get(name)
	if byID {
		topic, ok = m.byID.get(id)
	}
	if !ok {
		return nil, topicUnknown(name, id)
	}
	if core.TopicReserved(topic.Name) {
		return nil, proto.CodeInvalidName.Errorf("topic %s is internal and cannot be changed",
			topic.Name)
	}
	return topic, nil
}

func topicUnknown(name string, id core.TopicID) *proto.Error {
	if name != "" {
		return proto.CodeUnknownTopic.Errorf("there is no topic named %s", core.Quote(name))
	}
	return proto.CodeUnknownTopic.Errorf("there is no topic with the ID %v", id)
}

// partitionsAllowed checks a topic's new partition count against the topic and broker limits. In a
// cluster, each node has its own limit, which constrains the placement.
func (m *Metadata) partitionsAllowed(name string, count uint32, before int,
	to Placement) *proto.Error {
	if count < 1 || count > core.PartitionsPerTopicMax {
		return withLimit(core.PartitionsPerTopicMax, proto.CodeInvalidPartitionCount.Errorf("topic %s cannot have %d partitions: the number must be 1 to %d",
			core.Quote(name), count, core.PartitionsPerTopicMax))
	}
	if to != nil && int(count) > before {
		return m.placementAllowed(to, int(count)-before)
	}
	if m.Clustered() {
		return nil
	}
	room := core.PartitionsPerNodeMax - m.partitions
	if added := int(count) - before; added > room {
		return withLimit(uint64(before+room), proto.CodeInvalidPartitionCount.Errorf("topic %s needs %d more partitions, but the broker already has %d and its limit is %d, so only %d more fit",
			core.Quote(name), added, m.partitions, core.PartitionsPerNodeMax, room))
	}
	return nil
}

// newCountAllowed is partitionsAllowed for an existing topic, which can't shrink. A count of 0 changes nothing.
func (m *Metadata) newCountAllowed(topic *core.Topic, count uint32, to Placement) *proto.Error {
	if count == 0 {
		return nil
	}
	if int64(count) >= int64(len(topic.Partitions)) {
		return m.partitionsAllowed(topic.Name, count, len(topic.Partitions), to)
	}
	return withLimit(core.PartitionsPerTopicMax, proto.CodeInvalidPartitionCount.Errorf("topic %s cannot shrink from %d to %d partitions: the partition count must be between %d and %d",
		core.Quote(topic.Name), len(topic.Partitions), count, len(topic.Partitions),
		core.PartitionsPerTopicMax))
}

// parseTopicSettings is parseSettings for a topic.
func parseTopicSettings(set []proto.TopicConfig, unset []string) (map[string]string, core.ConfigErrors) {
	known := core.TopicKeyNames()
	for _, key := range unset {
		if core.IsKafkaSetting(key) {
			known = append(known, key)
		}
	}
	return parseSettings("topic", known, set, unset)
}

// settingsMax limits the settings in one request. It is more than a topic or group has.
const settingsMax = 512

// parseSettings turns settings into a map. A key given twice is an error.
func parseSettings(noun string, known []string, set []proto.TopicConfig,
	unset []string) (map[string]string, core.ConfigErrors) {
	// Limit the count before validating. An invalid setting takes only a few bytes to send, but its
	// error costs far more memory and time.
	if n := len(set) + len(unset); n > settingsMax {
		return nil, core.ConfigErrors{{Key: "settings", Problem: fmt.Sprintf(
			"the request has %d settings, but the limit is %d", n, settingsMax)}}
	}
	given := make(map[string]string, len(set))
	var errs core.ConfigErrors
	for _, s := range set {
		if _, twice := given[s.Key]; twice {
			errs = append(errs, core.ConfigError{Key: s.Key, Value: s.Value,
				Problem: "the setting is given twice"})
			continue
		}
		given[s.Key] = s.Value
	}
	seen := make(map[string]bool, len(unset))
	for _, key := range unset {
		_, alsoSet := given[key]
		switch {
		case alsoSet:
			errs = append(errs, core.ConfigError{Key: key,
				Problem: "the setting cannot be both set and unset"})
		case seen[key]:
			errs = append(errs, core.ConfigError{Key: key,
				Problem: "the setting is unset twice"})
		case !slices.Contains(known, key):
			errs = append(errs, core.ConfigError{Key: key,
				Problem: "unknown " + noun + " setting, so it cannot be unset" +
					didYouMean(key, known)})
		}
		seen[key] = true
	}
	return given, append(errs, core.AmbiguousSettings(given)...)
}

func didYouMean(key string, names []string) string {
	if near := core.Nearest(key, names); near != "" {
		return fmt.Sprintf("; did you mean %q?", near)
	}
	return ""
}

// configAllowed reports all invalid settings of a topic in one error. before is the topic's current
// configuration.
func (m *Metadata) configAllowed(name string, given map[string]string, before core.TopicConfig,
	errs core.ConfigErrors) *proto.Error {
	after, more := core.ParseTopicConfig(given, m.Defaults())
	if errs = append(errs, more...); len(more) == 0 {
		errs = append(errs, after.SizeErrors(m.Defaults(), m.FeatureLevel())...)
		errs = append(errs, after.LevelErrors(m.FeatureLevel())...)
		errs = append(errs, m.deadLetterErrors(name, before, after)...)
		errs = append(errs, m.tieringErrors(before, after)...)
	}
	if racks := given[keyLeaderRacks]; strings.TrimSpace(racks) != before.LeaderRacks {
		errs = append(errs, m.unknownRackErrors(racks)...)
	}
	if after.Cleanup == core.CleanupCompactDelete && m.FeatureLevel() < core.LevelCluster {
		errs = append(errs, core.ConfigError{Key: "cleanup.policy", Value: after.Cleanup.String(),
			Problem: "release 0.1 cannot read this setting: run pulsectl upgrade finalize first"})
	}
	for key, value := range given {
		if level := core.TopicKeyLevel(key); level > m.FeatureLevel() {
			errs = append(errs, core.ConfigError{Key: key, Value: value, Problem: fmt.Sprintf(
				"this needs feature %v: run pulsectl upgrade finalize first", level)})
		}
	}
	return topicConfigError(name, errs)
}

// topicConfigError combines a topic's invalid settings into one error, which is nil if there are none.
func topicConfigError(name string, errs core.ConfigErrors) *proto.Error {
	if len(errs) == 0 {
		return nil
	}
	slices.SortStableFunc(errs, func(a, b core.ConfigError) int { return cmp.Compare(a.Key, b.Key) })
	return proto.CodeInvalidConfig.Errorf("topic %s: %s", core.Quote(name), errs.Error())
}

func settingsOf(given map[string]string) []Setting {
	var settings []Setting
	for key, value := range given {
		settings = append(settings, Setting{key, value})
	}
	sortSettings(settings)
	return settings
}

// sortSettings sorts by key, so that map iteration order never affects a command or a snapshot.
func sortSettings(settings []Setting) {
	slices.SortFunc(settings, func(a, b Setting) int { return cmp.Compare(a.Key, b.Key) })
}

// putSettings adds settings to a map, and returns the map.
func putSettings(to map[string]string, settings []Setting) map[string]string {
	for _, s := range settings {
		to[s.Key] = s.Value
	}
	return to
}

// withLimit sets an error's Limit, and returns the error.
func withLimit(limit uint64, err *proto.Error) *proto.Error {
	err.Limit = limit
	return err
}
