package port

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/ledger"
)

// Options is a shard's configuration.
type Options struct {
	Shard    core.ShardID
	Shards   int // of this node
	Reactors int
	// BalanceShards makes the node move partitions between its shards to even out their work, unless an operator
	// has overridden it. See mail.ShardMap.Balancing.
	BalanceShards bool

	// MemoryBytes limits the payload that the shard holds: unacknowledged batches, and responses
	// not yet written to their sockets. One partition or connection can use at most an eighth.
	MemoryBytes int64
	// PartitionBytes limits a partition's unacknowledged batches. 0 means an eighth of MemoryBytes.
	PartitionBytes int64
	// ScheduleBytes is how much of a topic's scheduled messages is sorted in memory at a time.
	// Tests lower it.
	ScheduleBytes int64
	// ScheduleMemoryBytes limits the memory for sorting scheduled messages, and the memory for
	// reading them. 0 means a quarter of MemoryBytes.
	ScheduleMemoryBytes int64
	// StateMemory limits the shard's Ledger. If it is nil, there is no limit.
	StateMemory *ledger.StateMemory
	// TransactionalIDMemoryBytes limits the memory for transactional IDs on a node that leads all
	// coordinators. Each coordinator gets an equal part. 0 means no limit.
	TransactionalIDMemoryBytes int
	// DecompressBudget limits the memory for decompression. Only workers may use it. It may be nil.
	DecompressBudget *memory.Shared

	FetchBytesMax   int
	FetchRecordsMax int
	FetchWaitMax    time.Duration

	// ForwardTime is the longest that a stopping node forwards share consumers' acks to the new leaders.
	ForwardTime time.Duration

	// BatchRecordsMax bounds the records of one batch.
	BatchRecordsMax int
	// ProducerExpiry is how long an idle producer is remembered.
	ProducerExpiry time.Duration
	// OffsetsRetention is how long a group's committed offsets are kept after its last member has
	// left and its last commit.
	OffsetsRetention time.Duration
	// OffsetsFollowMessages also keeps an offset until retention has deleted the messages up to it.
	OffsetsFollowMessages bool
	// TransactionTimeoutMax limits the timeout of a transaction.
	TransactionTimeoutMax time.Duration
	// NoExtraAttempts makes an attempt count even if a worker's crash has interrupted it.
	NoExtraAttempts bool
	// PatternsMatchDead lets the patterns of all groups match dead-letter topics.
	PatternsMatchDead bool
	// StopSchedules skips the runs of cron schedules whose creators may no longer produce to the topic.
	StopSchedules bool
	// AbortedRangesMax is how many aborted ranges a partition keeps in memory. Only tests set it.
	AbortedRangesMax int
	// TransactionEpochMax replaces core.TransactionEpochMax, unless it is 0. Only tests set it.
	TransactionEpochMax int16
	// LoadSpeedup makes time pass that much faster for measuring and balancing the load. Only simulations set it.
	LoadSpeedup int64
	// Pressure is nil, except in simulations.
	Pressure *Pressure
	// Remote configures tiered storage.
	Remote RemoteOptions
	// RequestTimeout applies to requests with a timeout of 0.
	RequestTimeout time.Duration

	// DirectoryID identifies the data directory. Rules holds the node ID and the defaults for
	// CREATE_TOPIC. Every shard uses the node ID. The rest of these three fields is used only by
	// the shard that owns the metadata.
	DirectoryID [16]byte
	Rules       cluster.Rules
	Metadata    cluster.Options
	// Cluster is nil on a standalone broker.
	Cluster *Cluster
}

// Cluster is the configuration of a cluster node.
type Cluster struct {
	// Seeds is the number of addresses in cluster.seeds.
	Seeds     int
	Rack      string
	Listeners []core.Listener // in ascending order of names
	// Limits configures this shard's replicator.
	Limits replica.Limits
	// ForceController is the metadata epoch at which startup proceeds without a quorum, or 0.
	ForceController uint64
	// RenewInterval is the time between two renewals of the node's start token; 0 is the default.
	RenewInterval time.Duration
	// RebuildAfter is how long a node may be down before its replicas move elsewhere; 0 is forever.
	RebuildAfter time.Duration
	// Timing has the waits that derive from cluster.failure-timeout.
	Timing core.FailureTiming
	// DemoteSlowNodes makes the controller move leaders off slow nodes.
	DemoteSlowNodes bool
	// Probes is where the metadata shard reports to the health probes.
	Probes *mail.Probes
	// BootstrapIfEmpty says when a node with an empty data directory may bootstrap a cluster.
	BootstrapIfEmpty core.BootstrapMode
	// MayRecover allows fetching the metadata from other nodes if it is corrupt.
	MayRecover bool
	// DistrustUntil is 0 unless the data directory is a copy. Until that monotonic time, an election that
	// depends on a log that has not caught up waits for all replicas (ADR 14).
	DistrustUntil int64
}

// Default timeouts.
const (
	requestTimeoutDefault = 30 * time.Second
	fetchWaitDefault      = time.Minute
)

func (o Options) withDefaults() Options {
	o.Shards = cmp.Or(o.Shards, 1)
	o.LoadSpeedup = cmp.Or(o.LoadSpeedup, 1)
	o.MemoryBytes = cmp.Or(o.MemoryBytes, 256<<20)
	o.ScheduleBytes = cmp.Or(o.ScheduleBytes, 4<<20)
	o.FetchBytesMax = cmp.Or(o.FetchBytesMax, 64<<20)
	o.FetchRecordsMax = cmp.Or(o.FetchRecordsMax, 1<<30)
	o.BatchRecordsMax = cmp.Or(o.BatchRecordsMax, 1<<30)
	o.RequestTimeout = cmp.Or(o.RequestTimeout, requestTimeoutDefault)
	o.OffsetsRetention = cmp.Or(o.OffsetsRetention, core.OffsetsRetentionAuto)
	o.TransactionTimeoutMax = cmp.Or(o.TransactionTimeoutMax, time.Hour)
	o.FetchWaitMax = cmp.Or(o.FetchWaitMax, fetchWaitDefault)
	o.Remote = o.Remote.withDefaults()
	return o
}

// Ports are a machine's interfaces to the outside. None of them blocks or calls back.
type Ports struct {
	Clock   core.Clock
	Workers core.Workers
	// Bucket is nil on a cluster node without remote.url.
	Bucket core.Bucket
	// UploadSlabs and ColdSlabs are the memory for uploads, and for records read from the bucket. Each
	// has half of Options.Remote.MemoryBytes.
	UploadSlabs, ColdSlabs core.SlabSource
	// RemoteStatus is shared by all of the node's shards. If it is nil, the shard has its own.
	RemoteStatus *SharedRemoteStatus
	// Usage is shared by all of the node's shards. If it is nil, the shard has its own.
	Usage *NodeUsage
	// Nonce returns 64 random bits, for keys in the bucket and for jitter.
	Nonce func() uint64
	// Slabs is the shard's own payload memory, such as for coalesced responses.
	Slabs core.SlabSource
	Out   Out
	// View returns the newest view published by any shard, or nil before the first.
	View func() core.View
	// Shards says which of the node's shards has each partition. If it is nil, all stay on their default shards.
	Shards *mail.ShardMap
	// Members holds the newest metadata that this node has applied, and is used to look up
	// partition placement and the other nodes. It may be ahead of what the shards have applied. It
	// is nil without a cluster.
	Members *mail.Views
	// Links carry replication to the shards of other nodes. nil without a cluster.
	Links replica.Links
	// ClusterClock is Clock in a cluster, and nil otherwise.
	ClusterClock *core.ClusterClock
	// SetStale tells the reactors why View may be out of date; see mail.Views. nil without a cluster.
	SetStale func(reason string)
	// SetAhead tells the reactors which node has metadata that View lacks; see mail.Views. nil without a cluster.
	SetAhead func(core.NodeID)
	// SetQuorum tells the reactors whether this node hears most of the metadata voters. nil without a cluster.
	SetQuorum func(heard bool)
	// SetExited tells the reactors that another node's process has exited. nil without a cluster.
	SetExited func(node core.NodeID, now int64)
	// SetSilent tells the reactors with which nodes this one has lost contact. nil without a cluster.
	SetSilent func([]mail.LostNode)
	// TopicIDs returns random bytes for topic IDs and start tokens, on the metadata's shard.
	TopicIDs func() core.TopicID
	// RaiseLevel writes the feature level to the data directory. It blocks, so only workers and
	// startup may call it. It is nil if there is no data directory.
	RaiseLevel func(core.Level) error
	// Lost raises an alert about lost data, without blocking. It may be nil.
	Lost func(alert, group string, count uint64)
	Log  *slog.Logger // nil discards
}

// Out receives a shard's output. A false result means that the ring is full: the machine keeps the
// item and retries in its next turn.
type Out interface {
	// Respond copies *a into the ring of a reactor.
	Respond(reactor int, a *mail.Response) bool
	// Message copies *m into the destination shard's ring.
	Message(m *mail.Message) bool
	// Publish makes the view the newest one of the node.
	Publish(core.View)
}
