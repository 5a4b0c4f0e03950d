package core

// View is an immutable picture of the cluster's metadata. The shard that owns the
// metadata partition publishes a new one after each change; reactors read the
// newest and answer METADATA and topic look-ups from it without a hop.
type View interface {
	// Epoch rises with every metadata change.
	Epoch() uint64
	ClusterID() string
	// Level is the finalized feature level: nothing of a higher one may be written.
	Level() Level
	// Brokers are in ascending order of their ids. The slice is read-only.
	Brokers() []Broker
	// TopicByName and TopicByID return nil when there is no such topic.
	TopicByName(name string) *Topic
	TopicByID(id TopicID) *Topic
	// Leader is the node that leads a partition; 0: there is none any more. known is false when
	// the id has not been given out yet, as far as this view goes.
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

// Broker is a node as others reach it. A node that is alone in its cluster has said nothing but its
// id; its address is the listener's own business then (advertised address).
type Broker struct {
	ID        NodeID
	Rack      string
	Listeners []Listener // in ascending order of names
	Shards    int
	Leaders   int // partitions that it leads
	// Incarnation names its data folder, and Start counts the starts of it.
	Incarnation [16]byte
	Start       uint64
	Token       StartToken // the newest one that it has registered
	// Vacant says that its data folder was given up, and that the next one takes its place.
	Vacant bool
}

// The names of the listeners that nodes of a cluster tell each other.
const (
	ListenerClients = "clients"
	ListenerKafka   = "kafka"
	ListenerNodes   = "nodes"
)

// Address is where a listener of the broker is reached; "": it has not said so.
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
	// DependentReplicas is set only for GroupsTopic. It is the replication factor with which the
	// groups survive as many node failures as any other topic.
	DependentReplicas int
	// Partitions is indexed by partition number.
	Partitions []TopicPartition
	Config     TopicConfig
	// Overrides are the settings given for this topic, as given; the rest are defaults.
	Overrides map[string]string
}

// FactorAuto is the smallest replication factor that survives the loss of a node.
const FactorAuto = 3

// Factor is how many replicas the topic wishes for in a cluster of so many nodes. Auto leaves out
// two, which need both nodes for every write. The groups' topic takes what it can get.
func (t *Topic) Factor(nodes int) int {
	switch {
	case t.Name == GroupsTopic:
		return min(max(FactorAuto, t.DependentReplicas), nodes)
	case t.Replicas > 0:
		return t.Replicas
	case nodes >= FactorAuto:
		return FactorAuto
	}
	return 1
}

// TopicPartition is what the metadata knows of a partition.
type TopicPartition struct {
	ID     PartitionID
	Leader NodeID
	// LeaderEpoch is the one in which the leader was appointed. It is -1 of a partition that a
	// single node has made, and a leader without other voters may be further: its answers tell.
	LeaderEpoch LeaderEpoch
	// Voters are the nodes with a replica that counts, ascending; nil: the leader alone.
	Voters []NodeID
}

// AppendReplicas appends the nodes with a replica that counts, as the wire has them.
func (p *TopicPartition) AppendReplicas(ids []uint32) []uint32 {
	if p.Voters == nil {
		return append(ids, uint32(p.Leader))
	}
	return AppendNodeIDs(ids, p.Voters)
}

// AppendNodeIDs appends nodes as the wire has them.
func AppendNodeIDs(ids []uint32, nodes []NodeID) []uint32 {
	for _, node := range nodes {
		ids = append(ids, uint32(node))
	}
	return ids
}
