package cluster

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Options are local to this node and never replicated. A changed default affects every topic that
// does not override it, except for a lower retention (see RetentionDefaults).
type Options struct {
	ClusterID string
	// Defaults apply unless a topic overrides them.
	Defaults core.TopicConfig
	// NoBucket is true on a cluster node without remote.url.
	NoBucket bool
}

// Metadata is the state built by applying commands. It is not safe for concurrent use, but its
// Views are.
//
// Invariants: every topic is in byName and byID; ranges are those of the topics'
// partitions, disjoint, and assigned in ids; partitions is their number;
// deadLetters counts how many topics and queue groups name each dead-letter topic.
type Metadata struct {
	options Options

	epoch        uint64 // rises by one with every command, including rejected ones
	byName       tree[string, *core.Topic]
	byID         tree[core.TopicID, *core.Topic]
	ranges       tree[core.PartitionID, partitionRange] // by first id
	deadLetters  tree[string, int]                      // by name
	transitions  tree[core.PartitionID, transition]
	pins         tree[core.PartitionID, []core.NodeID]
	queueGroups  tree[string, *core.QueueGroup] // those with settings
	defaults     *clusterDefaults               // nil: each node has its own
	retention    *RetentionDefaults             // nil in a cluster, and until they are recorded
	access       *access.Policy
	partitions   int
	ids          partitionIDs
	producerNext core.ProducerID
	nodes        []Node // ascending ids; copied on change
	featureLevel core.Level
	retired      [][16]byte     // data directories, oldest first; copied on change
	deleted      []deletedTopic // oldest first; copied on change
	balancing    bool
	guards       *guardTable // nil until the first guarded command
	edits        edits
	footprint    footprint
	tieredTopics int
	remote       Remote
	changed      uint64 // the epoch of the last command that needs an upload, or 0; it is not stored
	layoutEpoch  uint64 // see LayoutEpoch; it is not stored
	repinEpoch   uint64 // see RepinEpoch; it is not stored
	leadersEpoch uint64 // see core.View; it is not stored
	// restoredEpoch is the highest leader epoch that a restore from the bucket has set, or 0.
	restoredEpoch core.LeaderEpoch

	// These are derived from the other fields, so that a command need not scan them.
	moving          tree[core.PartitionID, struct{}] // the transitions that have a target
	highFactors     tree[int, int]                   // the number of topics with each odd factor above core.FactorAuto
	tieredByOwn     int                              // the number of topics for which tieredByOwnSetting is true
	groupTargets    tree[string, int]                // the number of queue groups with each own dead-letter topic
	untieredTargets tree[string, struct{}]           // those of these topics that don't set remote.storage.enable

	view         *view
	configErrors core.ConfigErrors
}

// partitionRange is a run of consecutive partition ids of one topic.
type partitionRange struct {
	topic core.TopicID
	first core.PartitionNumber
	count uint32
}

// Change describes the effect of a command.
type Change struct {
	// Epoch is the metadata epoch after the command.
	Epoch uint64
	// Topic is the topic after the command or, for a deletion, before it.
	Topic *core.Topic
	// PartitionsBefore is how many of the topic's partitions existed before.
	PartitionsBefore int
	// Deleted means that the topic was deleted.
	Deleted bool
	// ScheduleTopic is the schedule topic that was deleted along with Topic, or nil.
	ScheduleTopic *core.Topic
	// ArchiveTopic is the same for the archive of its dead jobs.
	ArchiveTopic *core.Topic
	// Configured means that the topic's effective configuration may have changed.
	Configured bool
	// Tiered lists the dead-letter topics that the command has tiered along with their sources.
	Tiered []*core.Topic
	// Defaults means that the configuration of every topic may have changed.
	Defaults bool
	// Kept lists the former defaults that topics have kept.
	Kept []KeptDefault
	// Raised is set by a FeatureRaise.
	Raised Raised
	// Partitions lists the partitions whose leader, voters or plan changed.
	Partitions []core.PartitionID
	// ProducerFirst and ProducerCount are the block that was reserved.
	ProducerFirst core.ProducerID
	ProducerCount uint32

	batched []Change // of a Batch; see ByTopic
}

// NewMetadata returns the state before the first command.
func NewMetadata(o Options) *Metadata {
	return &Metadata{
		options: o,
		access:  access.Empty,
		byName:  tree[string, *core.Topic]{compare: strings.Compare},
		byID:    tree[core.TopicID, *core.Topic]{compare: compareTopicIDs},
		ranges: tree[core.PartitionID,
			partitionRange]{compare: cmp.Compare[core.PartitionID]},
		transitions: tree[core.PartitionID, transition]{
			compare: cmp.Compare[core.PartitionID]},
		pins:        tree[core.PartitionID, []core.NodeID]{compare: cmp.Compare[core.PartitionID]},
		deadLetters: tree[string, int]{compare: strings.Compare},
		queueGroups: tree[string, *core.QueueGroup]{compare: strings.Compare},
		edits:       newEdits(),
		ids:         partitionIDs{next: core.PartitionIDFirst},

		moving:          tree[core.PartitionID, struct{}]{compare: cmp.Compare[core.PartitionID]},
		highFactors:     tree[int, int]{compare: cmp.Compare[int]},
		groupTargets:    tree[string, int]{compare: strings.Compare},
		untieredTargets: tree[string, struct{}]{compare: strings.Compare},
	}
}

func compareTopicIDs(a, b core.TopicID) int { return bytes.Compare(a[:], b[:]) }

// Epoch rises with every command.
func (m *Metadata) Epoch() uint64 { return m.epoch }

// LayoutEpoch changes with every command that makes a plan of moves outdated, such as a join or a drain.
func (m *Metadata) LayoutEpoch() uint64 { return m.layoutEpoch }

// ClusterID identifies the cluster.
func (m *Metadata) ClusterID() string { return m.options.ClusterID }

// FeatureLevel is the finalized feature level.
func (m *Metadata) FeatureLevel() core.Level { return max(m.featureLevel, core.LevelFirst) }

// Partitions is the number of partitions of all topics.
func (m *Metadata) Partitions() int { return m.partitions }

// PartitionsDeleted is the number of partition IDs whose state is PartitionDeleted.
func (m *Metadata) PartitionsDeleted() uint64 {
	return uint64(m.ids.next%core.PartitionIDStriped-core.PartitionIDFirst) - uint64(m.partitions)
}

// Unused reports whether there is nothing to lose: no topic, producer or user was ever created, and
// there are no roles, grants or quotas.
func (m *Metadata) Unused() bool {
	return m.ids.next == core.PartitionIDFirst && m.producerNext == 0 &&
		!m.access.HadUser() && m.access.Bytes() == 0
}

// Nodes are the registered nodes in ascending order of ids. The slice is read-only.
func (m *Metadata) Nodes() []Node { return m.nodes }

// ConfigErrors returns the stored topic settings that this build or this broker's defaults no
// longer allow. The other settings of such a topic still apply.
func (m *Metadata) ConfigErrors() core.ConfigErrors { return m.configErrors }

// PartitionState is the status of a partition ID in the metadata.
type PartitionState uint8

const (
	// PartitionUnknown was never assigned. Data found under it is quarantined.
	PartitionUnknown PartitionState = iota
	// PartitionLive belongs to a topic.
	PartitionLive
	// PartitionDeleted belonged to a topic whose deletion is recorded.
	PartitionDeleted
)

// Partition looks up a partition ID, and returns its topic, its number in that topic and its state.
// The topic is nil unless the state is PartitionLive.
func (m *Metadata) Partition(id core.PartitionID) (*core.Topic, core.PartitionNumber,
	PartitionState) {
	if id == core.MetadataPartition {
		return nil, 0, PartitionLive
	}
	if !m.ids.assigned(id) {
		return nil, 0, PartitionUnknown
	}
	first, run, ok := m.ranges.floor(id)
	if !ok || uint64(id-first) >= uint64(run.count) {
		return nil, 0, PartitionDeleted
	}
	topic, ok := m.byID.get(run.topic)
	core.Assert(ok, "every range of partition IDs must belong to a topic")
	return topic, run.first + core.PartitionNumber(id-first), PartitionLive
}

// Apply applies one command. A rejected command returns an error and changes only the epoch.
func (m *Metadata) Apply(c Command) (Change, *proto.Error) {
	if m.epoch++; m.needsUpload(c) {
		m.changed = m.epoch
	}
	m.view = nil
	change := Change{Epoch: m.epoch}
	err := m.applyAllowed(c, &change)
	return change, err
}

func (m *Metadata) apply(c Command, change *Change) (err *proto.Error) {
	switch c.(type) {
	case *NodeDrain, *NodeDecommission, *NodeMaintenance, *NodeRemove, *NodeReplace, *FactorSet, *BalanceSet,
		*LeaderRacksSet, *TopicUnpin:
		m.layoutEpoch = m.epoch
	}
	edited := m.editedBy(c)
	switch c := c.(type) {
	case *TopicCreate:
		err = m.topicCreate(c, change)
	case *TopicDelete:
		err = m.topicDelete(c, change)
	case *TopicAlter:
		err = m.topicAlter(c, change)
	case *ProducerReserve:
		change.ProducerFirst, change.ProducerCount = m.producerNext, c.Count
		m.producerNext += core.ProducerID(c.Count)
	case *AccessAlter:
		err = m.accessAlter(c)
	case *Batch:
		err = m.applyBatch(c, change)
	case *Guarded:
		err = m.applyGuarded(c, change)
	case *QueueAlter:
		err = m.queueAlter(c, change)
	case *RemoteSet:
		err = m.remoteSet(c)
	case *NodeRegister:
		err = m.nodeRegister(c)
	case *FeatureFinalize:
		err = m.featureFinalize(c.Level, change)
	case *FeatureRaise:
		m.featureRaise(c.Level, change)
	case *NodeStart:
		err = m.nodeStart(c)
	case *NodeDrain:
		err = m.nodeDrain(c)
	case *NodeDecommission:
		err = m.nodeDecommission(c)
	case *FactorSet:
		err = m.factorSet(c)
	case *BalanceSet:
		m.balancing = c.On
	case *NodeMaintenance:
		err = m.updateNode(c.Node, func(n *Node) { n.Maintenance = c.On })
	case *NodeDowntime:
		err = m.updateNode(c.Node, func(n *Node) { n.Downtime = c.Downtime })
	case *NodeRemove:
		err = m.nodeRemove(c)
	case *NodeReplace:
		err = m.nodeReplace(c)
	case *DefaultsSet:
		m.defaultsSet(c, change)
	case *RetentionDefaults:
		m.recordRetention(*c, change)
	case *PartitionsAssignLeaders:
		m.partitionsAssignLeaders(c, change)
	case *PartitionsActive:
		m.partitionsActive(c, change)
	case *LeaderRacksSet:
		m.setDefaultRacks(c.Racks, change)
		m.balancing, m.repinEpoch = true, m.epoch // leaders need not wait for the replica moves
	case *TopicUnpin:
		err = m.topicUnpin(c)
	case *PartitionRepin:
		err = m.partitionRepin(c, change)
	case *PartitionsPlan:
		m.partitionsPlan(c, change)
	default:
		core.Assert(false, "every kind of metadata command must have a rule")
	}
	if err != nil {
		return err
	}
	for _, id := range edited {
		m.edits.record(id, m.epoch)
	}
	return nil
}

func (m *Metadata) topicCreate(c *TopicCreate, change *Change) *proto.Error {
	if err := m.checkNameUnused(c.Name); err != nil {
		return err
	}
	if _, taken := m.byID.get(c.Topic); taken {
		return proto.CodeTopicExists.Errorf("a topic with the ID %v already exists", c.Topic)
	}
	if target, ok := proto.ScheduledFor(c.Name); ok {
		if _, exists := m.byName.get(target); !exists {
			return topicUnknown(target, core.TopicID{})
		}
	}
	// Other partitions may have been created since this command was planned.
	if err := m.partitionsAllowed(c.Name, c.Partitions, 0, c.Placement); err != nil {
		return err
	}
	topic := &core.Topic{ID: c.Topic, Name: c.Name, Replicas: int(c.Replicas),
		Overrides: putSettings(map[string]string{}, c.Overrides)}
	if err := m.inheritTiering(topic); err != nil {
		return err
	}
	topic.Config = m.config(topic)
	if err := m.deadLetterAllowed(topic.Name, core.TopicConfig{}, topic.Config); err != nil {
		return err
	}
	m.partitionsAdd(topic, int(c.Partitions), c.Leader, c.Placement)
	m.rotateShardsAfter(topic)
	m.topicPut(topic, "")
	if topic.Replicas > core.FactorAuto || core.IsCoordinatorTopic(topic.Name) {
		m.adjustCoordinatorTopics()
	}
	m.tierDeadLetterTopics(topic, change)
	change.Topic = topic
	return nil
}

func (m *Metadata) topicDelete(c *TopicDelete, change *Change) *proto.Error {
	topic, ok := m.byID.get(c.Topic)
	if !ok {
		return topicUnknown("", c.Topic)
	}
	if err := m.checkNotDeadLetterTopic(topic); err != nil {
		return err
	}
	m.recordFormerSources(topic.Name, topic.Config.Queue.DeadLetterTopic, "")
	m.deadLetterMoved(topic.Config.Queue.DeadLetterTopic, "")
	m.byName, m.byID = m.byName.without(topic.Name), m.byID.without(topic.ID)
	for _, run := range runs(topic.Partitions) {
		m.ranges = m.ranges.without(run.first)
	}
	m.nodes = slices.Clone(m.nodes)
	for i := range topic.Partitions {
		m.addLoad(&topic.Partitions[i], -1)
		m.setTransition(topic.Partitions[i].ID, nil, nil)
		m.setPin(topic.Partitions[i].ID, nil)
	}
	m.rememberDeleted(topic)
	m.partitions -= len(topic.Partitions)
	if m.countTopic(topic, -1); topic.Replicas > core.FactorAuto {
		m.adjustCoordinatorTopics()
	}
	change.Topic, change.PartitionsBefore, change.Deleted = topic, len(topic.Partitions), true
	if change.ArchiveTopic, ok = m.byName.get(core.ArchiveTopic(topic.ID)); ok {
		if err := m.topicDelete(&TopicDelete{Topic: change.ArchiveTopic.ID}, new(Change)); err != nil {
			return err
		}
	}
	if change.ScheduleTopic, ok = m.byName.get(proto.ScheduleTopic(topic.Name)); ok {
		return m.topicDelete(&TopicDelete{Topic: change.ScheduleTopic.ID}, new(Change))
	}
	return nil
}

func (m *Metadata) topicAlter(c *TopicAlter, change *Change) *proto.Error {
	before, ok := m.byID.get(c.Topic)
	if !ok {
		return topicUnknown("", c.Topic)
	}
	if err := m.newCountAllowed(before, c.Partitions, c.Placement); err != nil {
		return err
	}
	topic := *before
	topic.Overrides = maps.Clone(before.Overrides)
	for _, key := range c.Unset {
		delete(topic.Overrides, key)
	}
	putSettings(topic.Overrides, c.Set)
	topic.Config = m.config(&topic)
	if err := m.deadLetterAllowed(topic.Name, before.Config, topic.Config); err != nil {
		return err
	}
	if err := m.cleanupAllowed(before, topic.Config); err != nil {
		return err
	}
	if count := int(c.Partitions); count > len(before.Partitions) {
		m.partitionsAdd(&topic, count-len(before.Partitions), c.Leader, c.Placement)
	}
	m.recordFormerSources(topic.Name, before.Config.Queue.DeadLetterTopic, topic.Config.Queue.DeadLetterTopic)
	m.topicPut(&topic, before.Config.Queue.DeadLetterTopic)
	m.tierDeadLetterTopics(&topic, change)
	m.tierArchive(&topic, change)
	if topic.Config.LeaderRacks != before.Config.LeaderRacks {
		m.repinEpoch = m.epoch
	}
	change.Topic, change.PartitionsBefore = &topic, len(before.Partitions)
	change.Configured = topic.Config != before.Config
	return nil
}

// topicPut stores a topic under its name and ID. The deadLetter argument names the dead-letter
// topic that it had before this change.
func (m *Metadata) topicPut(topic *core.Topic, deadLetter string) {
	m.deadLetterMoved(deadLetter, topic.Config.Queue.DeadLetterTopic)
	if before, ok := m.byID.get(topic.ID); ok {
		m.countTopic(before, -1)
	}
	m.countTopic(topic, 1)
	m.byName, m.byID = m.byName.with(topic.Name, topic), m.byID.with(topic.ID, topic)
	m.updateUntieredTarget(topic.Name)
}

// partitionsAdd adds count partitions to a topic that is not shared yet. Without a placement, the
// leader has the only replica, and the epoch comes from its log.
func (m *Metadata) partitionsAdd(topic *core.Topic, count int, leader core.NodeID, to Placement) {
	number := len(topic.Partitions)
	partitions := append(make([]core.TopicPartition, 0, number+count), topic.Partitions...)
	m.nodes = slices.Clone(m.nodes)
	m.ids = m.ids.at(m.featureLevel)
	epoch := m.firstEpoch(topic.Name)
	for i := range count {
		p := core.TopicPartition{ID: m.ids.next + core.PartitionID(i), Leader: leader,
			LeaderEpoch: -1}
		if to != nil {
			p.Leader, p.Voters, p.LeaderEpoch = to[i].Leader, to[i].Voters, epoch
			m.setTransition(p.ID, p.Voters, nil)
			m.setPin(p.ID, to[i].Pin)
		}
		m.addLoad(&p, 1)
		partitions = append(partitions, p)
	}
	topic.Partitions = partitions
	m.rangePut(m.ids.next, partitionRange{topic.ID, core.PartitionNumber(number),
		uint32(count)})
	m.ids.next += core.PartitionID(count)
	m.partitions += count
}

// rangePut adds a range of consecutive partition IDs to m.ranges, and merges it with the previous
// range if they are contiguous. Merging ensures that an idRun never spans two ranges.
func (m *Metadata) rangePut(first core.PartitionID, run partitionRange) {
	if run.count == 0 {
		return
	}
	beforeFirst, before, ok := m.ranges.floor(first)
	if ok && before.topic == run.topic && beforeFirst+core.PartitionID(before.count) == first {
		first, run.first, run.count = beforeFirst, before.first, before.count+run.count
	}
	m.ranges = m.ranges.with(first, run)
}

// idRun is a run of consecutive ids with one leader in a topic's list of partitions.
type idRun struct {
	first  core.PartitionID
	count  uint32
	leader core.NodeID
}

// runs splits a list of partitions into its maximal runs.
func runs(partitions []core.TopicPartition) []idRun {
	var found []idRun
	for _, p := range partitions {
		if n := len(found); n > 0 && found[n-1].first+core.PartitionID(found[n-1].count) == p.ID &&
			found[n-1].leader == p.Leader {
			found[n-1].count++
			continue
		}
		found = append(found, idRun{p.ID, 1, p.Leader})
	}
	return found
}

// config is the effective configuration of a topic.
func (m *Metadata) config(topic *core.Topic) core.TopicConfig {
	defaults := m.Defaults()
	if m.featureLevel < core.LevelSafeguards || core.TopicReserved(topic.Name) {
		defaults.RetentionUnfinished = core.UnfinishedDelete // as older nodes behave
	}
	return m.allowedConfig("topic "+topic.Name, topic.Overrides, defaults)
}

// allowedConfig applies stored settings on top of defaults. The settings were valid when set, but
// another build or other defaults may reject them now. The valid ones then still apply, because
// dropping them all could silently lower a topic's durability.
func (m *Metadata) allowedConfig(source string, given map[string]string,
	defaults core.TopicConfig) core.TopicConfig {
	config, errs := core.ParseTopicConfig(given, defaults)
	if len(errs) == 0 {
		return config
	}
	config = defaults
	for _, key := range slices.Sorted(maps.Keys(given)) {
		next, errs := core.ParseTopicConfig(map[string]string{key: given[key]}, config)
		if len(errs) > 0 {
			errs[0].Source = source
			m.configErrors = append(m.configErrors, errs[0])
			continue
		}
		config = next
	}
	return config
}

// Clone returns an independent copy. It is cheap, because the trees are immutable and shared.
func (m *Metadata) Clone() *Metadata {
	c := *m
	c.configErrors = slices.Clip(c.configErrors)
	return &c
}
