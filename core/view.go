package core

import "strings"

// View is an immutable snapshot of the cluster's metadata. The shard that owns the metadata
// partition publishes a new View after each change. Reactors use the newest one to serve METADATA
// requests and topic lookups without asking a shard.
type View interface {
	// Epoch rises with every metadata change.
	Epoch() uint64
	// LeadersEpoch is the epoch of the last change of a partition's leader, or a later one. It is at most Epoch.
	LeadersEpoch() uint64
	ClusterID() string
	// Level returns the finalized feature level. Formats of higher levels must not be written.
	Level() Level
	// Brokers are in ascending order of their ids. The slice is read-only.
	Brokers() []Broker
	// TopicByName and TopicByID return nil when there is no such topic.
	TopicByName(name string) *Topic
	TopicByID(id TopicID) *Topic
	// Leader returns the node that leads a partition, or 0 if there no longer is one. known is
	// false if the ID had not been assigned yet as of this view.
	Leader(id PartitionID) (node NodeID, known bool)
	// Topics is the number of topics.
	Topics() int
	// TopicsAfter calls each for topics in ascending order of names, beginning after
	// the given name, until each returns false.
	TopicsAfter(name string, each func(*Topic) bool)
	// QueueGroup returns nil when no settings are kept under the name.
	QueueGroup(name string) *QueueGroup
	// QueueGroups calls each for those with settings, in ascending order of names.
	QueueGroups(each func(*QueueGroup) bool)
}

// PinOf returns the nodes that a client has assigned to a partition, or nil.
func PinOf(v View, id PartitionID) []NodeID {
	if pins, ok := v.(interface{ Pin(PartitionID) []NodeID }); ok {
		return pins.Pin(id)
	}
	return nil
}

// FirstEpochOf returns the leader epoch in which a partition was created, or 1 if that is unknown.
func FirstEpochOf(v View, id PartitionID) LeaderEpoch {
	if epochs, ok := v.(interface{ FirstEpoch(PartitionID) LeaderEpoch }); ok {
		return epochs.FirstEpoch(id)
	}
	return 1
}

// Broker describes a node and how to reach it. A standalone node registers only its ID, and its
// listener supplies the advertised address.
type Broker struct {
	ID        NodeID
	Rack      string
	Listeners []Listener // in ascending order of names
	Shards    int
	Leaders   int // partitions that it leads
	// DirectoryID identifies the data directory, and Start counts that directory's startups.
	DirectoryID [16]byte
	Start       uint64
	Token       StartToken // the newest startup token that it has registered
	// Vacant is true if the data directory was abandoned, and the next one will replace it.
	Vacant bool
}

// The names of the listeners that cluster nodes advertise to each other.
const (
	ListenerClients = "clients"
	ListenerKafka   = "kafka"
	ListenerNodes   = "nodes"
)

// NamedListener returns the name under which nodes advertise the listener of the settings
// listeners.NAME.*. protocol is ListenerClients or ListenerKafka, which is also the result for the
// default listener, whose name is empty.
func NamedListener(protocol, name string) string {
	if name == "" {
		return protocol
	}
	return protocol + ":" + name
}

// FindBroker returns a node's entry in brokers, or nil.
func FindBroker(brokers []Broker, node NodeID) *Broker {
	for i := range brokers {
		if brokers[i].ID == node {
			return &brokers[i]
		}
	}
	return nil
}

// HintAddress returns a node's address for a leader hint, or "" if it is not known. Hints are made
// without regard to the client's listener, so they have no address if any node has several. The
// client then takes the address from its metadata.
func HintAddress(brokers []Broker, node NodeID) (address string) {
	for i := range brokers {
		for _, l := range brokers[i].Listeners {
			if strings.HasPrefix(l.Name, ListenerClients+":") {
				return ""
			}
		}
		if brokers[i].ID == node {
			address = brokers[i].Address(ListenerClients)
		}
	}
	return address
}

// Address returns the address of the named listener, or "" if the broker has not advertised it.
func (b *Broker) Address(listener string) string {
	for _, l := range b.Listeners {
		if l.Name == listener {
			return l.Address
		}
	}
	return ""
}

// Listener is an address under which clients or other nodes reach a node.
type Listener struct {
	Name, Address string
}

// Topic is one topic of a View. It is immutable.
type Topic struct {
	ID   TopicID
	Name string
	// Replicas is the replication factor; 0 is auto. See Factor.
	Replicas int
	// DependentReplicas is set only for CoordinatorTopics. It is the replication factor with which
	// their state survives as many node failures as any other topic.
	DependentReplicas int
	// Partitions is indexed by partition number.
	Partitions []TopicPartition
	Config     TopicConfig
	// Overrides are the settings given for this topic, as given; the rest are defaults.
	Overrides map[string]string
}

// FactorAuto is the smallest replication factor that survives the loss of a node.
const FactorAuto = 3

// Factor returns the topic's desired replica count in a cluster with the given number of nodes.
// Auto never chooses 2, because every write would need both nodes. For CoordinatorTopics, the count
// is capped at the number of nodes.
func (t *Topic) Factor(nodes int) int {
	switch {
	case IsCoordinatorTopic(t.Name):
		return min(max(FactorAuto, t.DependentReplicas), nodes)
	case t.Replicas > 0:
		return t.Replicas
	case nodes >= FactorAuto:
		return FactorAuto
	}
	return 1
}

// TopicPartition is a partition's entry in the metadata.
type TopicPartition struct {
	ID     PartitionID
	Leader NodeID
	// LeaderEpoch is the epoch in which the leader was assigned, or -1 for a partition that a
	// standalone node created. A leader with no other voters may be in a later epoch, which its
	// responses report.
	LeaderEpoch LeaderEpoch
	// Voters lists the nodes with voting replicas in ascending order. nil means only the leader.
	Voters []NodeID
}

// AppendReplicas appends the IDs of the nodes with voting replicas, in their wire type.
func (p *TopicPartition) AppendReplicas(ids []uint32) []uint32 {
	if p.Voters == nil {
		return append(ids, uint32(p.Leader))
	}
	return AppendNodeIDs(ids, p.Voters)
}

// AppendNodeIDs appends node IDs in their wire type.
func AppendNodeIDs(ids []uint32, nodes []NodeID) []uint32 {
	for _, node := range nodes {
		ids = append(ids, uint32(node))
	}
	return ids
}
