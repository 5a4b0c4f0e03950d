package port

import (
	"log/slog"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
)

// Options are what an operator chose for a shard.
type Options struct {
	Shard    core.ShardID
	Shards   int // of this node
	Reactors int

	// MemoryBytes bounds the payload that the shard holds for others: batches not yet
	// acked, and answers that have not left for their sockets. A partition or a
	// connection holds at most an eighth.
	MemoryBytes int64
	// PartitionBytes bounds the batches of one partition that are not yet acked; 0 is that eighth.
	PartitionBytes int64
	// ScheduleBytes is how much of a topic's scheduled messages is sorted in memory at a time.
	// Tests lower it.
	ScheduleBytes int64

	FetchBytesMax   int
	FetchRecordsMax int
	FetchWaitMax    time.Duration

	// BatchRecordsMax bounds the records of one batch.
	BatchRecordsMax int
	// ProducerExpiry is how long a silent producer is remembered.
	ProducerExpiry time.Duration
	// OffsetsRetention is how long what a group has committed is kept after it has had its
	// last member and commit.
	OffsetsRetention time.Duration
	// RequestTimeout stands for a timeout of 0.
	RequestTimeout time.Duration

	// Incarnation is that of the data folder; Rules are what CREATE_TOPIC allows, and name the
	// node. The rest of them matters on the shard of the metadata partition only.
	Incarnation [16]byte
	Rules       cluster.Rules
	Metadata    cluster.Options
	// Cluster makes the broker a node of a cluster; nil: it is alone.
	Cluster *Cluster
}

// Cluster is what a node tells the others of itself.
type Cluster struct {
	// Seeds is the number of addresses in cluster.seeds.
	Seeds     int
	Rack      string
	Listeners []core.Listener // in ascending order of names
	// Limits are those of this shard's replicator.
	Limits replica.Limits
	// ForceController is the metadata epoch at which a start does without a majority; 0: none.
	ForceController uint64
	// RenewEvery is the time between two renewals of the node's start token; 0 is the default.
	RenewEvery time.Duration
	// RebuildAfter is how long a node may be down before its replicas move elsewhere; 0 is forever.
	RebuildAfter time.Duration
	// Probes is where the metadata shard reports to the health probes.
	Probes *mail.Probes
	// MayRecover says that corrupt metadata may be fetched from the other nodes.
	MayRecover bool
}

// Bounds of waits when the options leave them out.
const (
	requestTimeoutDefault = 30 * time.Second
	fetchWaitDefault      = time.Minute
	// offsetsRetentionDefault is what the configuration says too.
	offsetsRetentionDefault = 7 * 24 * time.Hour
)

func (o Options) withDefaults() Options {
	if o.Shards == 0 {
		o.Shards = 1
	}
	if o.MemoryBytes == 0 {
		o.MemoryBytes = 256 << 20
	}
	if o.ScheduleBytes == 0 {
		o.ScheduleBytes = 4 << 20
	}
	if o.FetchBytesMax == 0 {
		o.FetchBytesMax = 64 << 20
	}
	if o.FetchRecordsMax == 0 {
		o.FetchRecordsMax = 1 << 30
	}
	if o.BatchRecordsMax == 0 {
		o.BatchRecordsMax = 1 << 30
	}
	if o.RequestTimeout == 0 {
		o.RequestTimeout = requestTimeoutDefault
	}
	if o.OffsetsRetention == 0 {
		o.OffsetsRetention = offsetsRetentionDefault
	}
	if o.FetchWaitMax == 0 {
		o.FetchWaitMax = fetchWaitDefault
	}
	return o
}

// Ports are how a machine reaches the world. None of them blocks or calls back.
type Ports struct {
	Store   *segment.Store
	Clock   core.Clock
	Workers core.Workers
	// Slabs are the shard's own: metadata commands, answers copied together.
	Slabs core.SlabSource
	Out   Out
	// View is the newest that was published, on whichever shard; nil before the first.
	View func() core.View
	// Members holds the newest metadata that this node has applied, which its shards may not have
	// followed yet: where partitions are and who the other nodes are. nil without a cluster.
	Members *mail.Views
	// Links carry replication to the shards of other nodes. nil without a cluster.
	Links replica.Links
	// ClusterClock is Clock in a cluster, and nil otherwise.
	ClusterClock *core.ClusterClock
	// SetStale tells the reactors why View may be out of date; see mail.Views. nil without a cluster.
	SetStale func(reason string)
	// TopicIDs returns random bytes for topic IDs and start tokens, on the metadata's shard.
	TopicIDs func() core.TopicID
	// RaiseLevel writes the feature level into the data folder. It is for workers and the start,
	// since it blocks; nil: there is no folder.
	RaiseLevel func(core.Level) error
	Log        *slog.Logger // nil discards
}

// Out takes what leaves the shard. A false means that the ring is full: the
// machine keeps what it has and tries again at its next turn.
type Out interface {
	// Answer copies *a into the ring of a reactor.
	Answer(reactor int, a *mail.Answer) bool
	// Message copies *m into the ring of the shard that it is for.
	Message(m *mail.Message) bool
	// Publish makes the view the newest one of the node.
	Publish(core.View)
}
