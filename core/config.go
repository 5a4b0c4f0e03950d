package core

import (
	"cmp"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Config is the configuration of one broker. Each field corresponds to a key of the same name in
// config_key.go. ParseConfig fills in and validates it. After that, only fields that are documented
// as such can still be "auto".
type Config struct {
	Broker       BrokerConfig
	Memory       MemoryConfig
	Network      NetworkConfig
	Kafka        KafkaConfig
	Admin        AdminConfig
	Storage      StorageConfig
	Durability   DurabilityConfig
	Partitions   PartitionsConfig
	Replication  ReplicationConfig
	Cluster      ClusterConfig
	Topics       TopicsConfig
	Retention    RetentionConfig
	Remote       RemoteConfig
	Producer     ProducerConfig
	Consumer     ConsumerConfig
	Offsets      OffsetsConfig
	Transactions TransactionsConfig
	Log          LogConfig
	Metrics      MetricsConfig
	TLS          TLSConfig
	Security     SecurityConfig
	OIDC         OIDCConfig
	Audit        AuditConfig
}

// BrokerConfig configures the process and its threads.
type BrokerConfig struct {
	NodeID          NodeID
	Rack            string // if empty, the node is its own rack
	Shards          int
	Reactors        int
	PinThreads      bool
	BalanceShards   bool
	OptimizeFor     OptimizeFor
	ShutdownTimeout time.Duration
}

// MemoryConfig limits the memory of the process.
type MemoryConfig struct {
	Limit Size
}

// NetworkConfig configures the client listener and the per-connection limits.
type NetworkConfig struct {
	Host string
	Port int // 0 picks a free port

	AdvertisedHost string // if empty, the address that the client connected to
	AdvertisedPort int    // if 0, the port that the listener is bound to

	MaxConnections      int
	MaxConnectionsPerIP int
	HandshakeTimeout    time.Duration
	IdleTimeout         time.Duration
	Keepalive           time.Duration
	WindowBytes         Size
	WindowRequests      int
	SlowReaderTimeout   time.Duration
	SendBufferMax       Size
	Plaintext           bool

	Listeners []ListenerConfig // the settings listeners.NAME.*, in ascending order of names
}

// KafkaConfig configures the listener for Kafka clients.
type KafkaConfig struct {
	Host string // empty is network.host until the configuration is resolved
	Port int    // 0 picks a free port; KafkaOff disables the listener
	// Optional is true if the port was not set explicitly. If the port is in use, the broker then
	// starts without the listener.
	Optional bool

	InitialRebalanceDelay time.Duration
	PromoteTwoReplicas    bool
	FollowerFetching      bool

	AdvertisedHost string // as in NetworkConfig
	AdvertisedPort int
}

// KafkaOff is the value of kafka.port that disables the Kafka listener.
const KafkaOff = -1

// AdminConfig configures the admin port, which serves the console, the HTTP API, metrics, health
// checks and profiles.
type AdminConfig struct {
	Host  string
	Port  int // 0 picks a free port
	Pprof bool

	SampleInterval time.Duration
	Console        bool
	Anonymous      AnonymousAccess
	AllowedHosts   string // comma-separated
	TraceURL       string
}

// StorageConfig configures the data directory and how it is written, read and maintained.
type StorageConfig struct {
	DataDir            string
	JournalDir         string // empty if the journal is in DataDir
	Disk               DiskChoice
	TrustFUA           bool
	SegmentSize        Size
	SegmentTime        time.Duration
	JournalSize        Size // per shard
	JournalFileSize    Size
	MinFree            Size
	TailCache          Size // total for all shards
	FlushBytes         Size
	RetentionInterval  time.Duration
	CompactionInterval time.Duration
	ClockJumpMax       time.Duration
	ScrubRate          Size          // per second, total for all shards; 0 is auto
	ScrubInterval      time.Duration // if unlimited, scrub only on request
	QueueDelayMax      time.Duration
}

// DurabilityConfig sets the default guarantee of an acknowledgment.
type DurabilityConfig struct {
	Mode       Durability
	FlushTime  time.Duration
	FlushBytes Size
	BurstTime  time.Duration
}

// PartitionsConfig sets the default number of partitions of a topic.
type PartitionsConfig struct {
	DefaultCount int
}

// ReplicationConfig sets the default number of replicas.
type ReplicationConfig struct {
	Factor int // 0 is auto, which depends on the number of nodes
}

// ClusterConfig configures how nodes reach each other. Without a listen address or seeds, the
// broker is standalone.
type ClusterConfig struct {
	Listen     string // HOST:PORT
	Advertised string // HOST:PORT; empty is Listen
	Seeds      string // comma-separated HOST:PORT addresses
	Name       string // empty is none

	BootstrapIfEmpty BootstrapMode

	FailureTimeout  time.Duration
	SuspectTimeout  time.Duration
	ClockSkewMax    time.Duration
	RebuildAfter    time.Duration
	DemoteSlowNodes bool
	CopyRate        Size // per second
	ForceController int  // a metadata epoch; 0 is none

	ReplicationThreads int // 0 is auto; Config.LinkThreads returns the number that run

	// The files for mutual TLS between nodes. They are empty if not set.
	CertFile, KeyFile, CAFile, CRLFile string
	TLSMode                            TLSMode
}

// BootstrapMode says when a node with an empty data directory may bootstrap a cluster.
type BootstrapMode uint8

// The values of cluster.bootstrap-if-empty.
const (
	// BootstrapWithSeeds needs other seeds, which confirm that they have no cluster either.
	BootstrapWithSeeds BootstrapMode = iota
	// BootstrapAlone also allows a node without other seeds to bootstrap.
	BootstrapAlone
	// BootstrapNever makes the node wait for an existing cluster.
	BootstrapNever
)

// FailureTiming returns the waits that derive from FailureTimeout.
func (c *ClusterConfig) FailureTiming() FailureTiming {
	return FailureTiming{Timeout: c.FailureTimeout}
}

// Enabled reports whether the broker is a cluster node, even if it is the only one so far.
func (c *ClusterConfig) Enabled() bool { return c.Listen != "" || c.Seeds != "" }

// SeedList returns the seed addresses as a slice.
func (c *ClusterConfig) SeedList() (list []string) {
	for _, seed := range strings.Split(c.Seeds, ",") {
		if seed = strings.TrimSpace(seed); seed != "" {
			list = append(list, seed)
		}
	}
	return list
}

// TopicsConfig holds defaults for topics.
type TopicsConfig struct {
	AutoCreate         bool
	ExtraAttempts      bool
	PatternsMatchDead  bool
	ValidateCompressed bool
	TimestampType      TimestampType
	TimestampAheadMax  time.Duration
	QueueBackoff       Backoff
}

// RetentionConfig is how long records are kept by default.
type RetentionConfig struct {
	Time  time.Duration
	Bytes Size // per partition
}

// ProducerConfig bounds what producers send.
type ProducerConfig struct {
	MaxBatchSize  int // records
	MaxBatchBytes Size
	Expiry        time.Duration
	Overload      Overload
	PartitionMax  Size // memory limit per partition
}

// ConsumerConfig limits fetch responses.
type ConsumerConfig struct {
	MaxFetchMessages int
	MaxFetchBytes    Size
	MaxFetchWait     time.Duration
}

// TransactionsConfig configures transactions.
type TransactionsConfig struct {
	TimeoutMax time.Duration
}

// OffsetsConfig configures the committed offsets of consumer groups.
type OffsetsConfig struct {
	Retention time.Duration
}

// LogConfig is the broker's own log.
type LogConfig struct {
	Level  slog.Level
	Format LogFormat
}

// MetricsConfig configures the /metrics endpoint.
type MetricsConfig struct {
	PerTopic bool
}

// DiskChoice selects the disk driver of the shards.
type DiskChoice uint8

const (
	// DiskAuto uses io_uring if the kernel allows it, and worker threads otherwise.
	DiskAuto DiskChoice = iota
	// DiskUring refuses to start without io_uring.
	DiskUring
	// DiskPosix uses worker threads and ordinary system calls.
	DiskPosix
)

var diskChoices = []string{"auto", "uring", "posix"}

// String returns the choice as it is written in the configuration.
func (c DiskChoice) String() string { return diskChoices[c] }

// LogFormat selects the format of log lines.
type LogFormat uint8

const (
	// LogAuto is text on a terminal and JSON elsewhere.
	LogAuto LogFormat = iota
	// LogText is for people.
	LogText
	// LogJSON is one object per line.
	LogJSON
)

var logFormats = []string{"auto", "text", "json"}

// Machine describes the resources that a broker's defaults depend on.
type Machine struct {
	CPUs        int
	MemoryBytes Size // the smaller of the cgroup's limit and the machine's memory
	// StoredShards is the shard count of the data directory, or 0 if the directory is new.
	StoredShards int
}

// resolve replaces "auto" settings with their values for this machine. The data directory keeps its
// shard count, unless the memory can't pay for that many.
func (c *Config) resolve(m Machine) {
	kept := *c
	c.resolveFor(Machine{CPUs: m.CPUs, MemoryBytes: m.MemoryBytes})
	if kept.Broker.Shards != 0 || m.StoredShards == 0 || m.StoredShards == c.Broker.Shards {
		return
	}
	kept.resolveFor(m)
	if MemoryLimitNeeded(kept) <= c.Memory.Limit && kept.Broker.Shards <= kept.tieringShardsMax() &&
		kept.relationErrors(nil) == nil {
		*c = kept
	}
}

// resolveFor is like resolve, but uses m.StoredShards even if they don't fit.
func (c *Config) resolveFor(m Machine) {
	Assert(m.CPUs > 0 && m.MemoryBytes > 0, "a machine must have CPUs and memory")
	limit := c.Memory.Limit
	if limit == 0 {
		// Round down to whole mebibytes, which are easier to read in logs.
		limit = max(memoryLimitMin, m.MemoryBytes/2/MiB*MiB)
	}
	autoShards, autoReactors, autoLimit := c.Broker.Shards == 0, c.Broker.Reactors == 0, c.Memory.Limit == 0
	c.chooseThreads(m, limit)
	if autoLimit {
		c.Memory.Limit = max(limit, minMemory(c.Broker.Shards+c.Broker.Reactors))
	}
	c.Storage.TailCache = cmp.Or(c.Storage.TailCache, defaultTailCache(c.Memory.Limit))
	c.fitThreads(autoShards && m.StoredShards == 0, autoReactors)
	if needed := MemoryLimitNeeded(*c); autoLimit && needed <= m.MemoryBytes/10*9 {
		c.Memory.Limit = needed
	}
	c.Remote.Memory = cmp.Or(c.Remote.Memory, max(c.Memory.Limit/remoteMemoryShare/MiB*MiB,
		RemoteMemoryPerShardMin*Size(c.Broker.Shards)))
	c.Producer.PartitionMax = cmp.Or(c.Producer.PartitionMax, max(partitionMaxMin,
		c.Memory.Limit/partitionMaxShare/Size(c.Broker.Shards)/MiB*MiB))
	c.Kafka.Host = cmp.Or(c.Kafka.Host, c.Network.Host)
	if c.Network.AdvertisedHost == "" && !hostIsWildcard(c.Network.Host) {
		c.Network.AdvertisedHost = c.Network.Host
	}
	if c.Kafka.AdvertisedHost == "" {
		c.Kafka.AdvertisedHost = c.Network.AdvertisedHost
		if c.Kafka.Host != c.Network.Host && !hostIsWildcard(c.Kafka.Host) {
			c.Kafka.AdvertisedHost = c.Kafka.Host
		}
	}
	c.Network.AdvertisedPort = cmp.Or(c.Network.AdvertisedPort, c.Network.Port)
	if c.Cluster.Listen == "" && c.Cluster.Seeds != "" {
		c.Cluster.Listen = net.JoinHostPort(c.Network.Host, clusterPort)
	}
	if host, _, err := net.SplitHostPort(c.Cluster.Listen); c.Cluster.Advertised == "" &&
		err == nil && !hostIsWildcard(host) {
		c.Cluster.Advertised = c.Cluster.Listen
	}
	if _, nodes, _ := net.SplitHostPort(c.Cluster.Listen); c.Kafka.Optional &&
		(c.Kafka.Port == c.Network.Port || c.Kafka.Port == c.Admin.Port ||
			strconv.Itoa(c.Kafka.Port) == nodes ||
			slices.ContainsFunc(c.Network.Listeners, func(l ListenerConfig) bool { return l.Port == c.Kafka.Port })) {
		c.Kafka.Port = KafkaOff // the operator has chosen the port for something else
	}
	if c.Kafka.AdvertisedPort == 0 && c.Kafka.Port != KafkaOff {
		c.Kafka.AdvertisedPort = c.Kafka.Port
	}
	if c.Security.Login == LoginAuto && c.defaultPortsExposed() {
		c.Security.Login = LoginRequired
	}
}

// clusterPort is the default port for connections between nodes.
const clusterPort = "9091"

// minMemory returns the minimum memory for the given number of threads.
func minMemory(threads int) Size {
	return memoryLimitMin + Size(max(0, threads-2))*memoryPerThreadMin
}

// LargestBatch is the size up to which this node honors a topic's max.message.bytes. Above
// producer.max-batch-bytes, two such batches must fit IngestBytes.
func (c *Config) LargestBatch() Size {
	return min(BatchBytesMax, max(c.Producer.MaxBatchBytes, c.IngestBytes()/2-SlabClassBytesMax))
}

// TopicDefaults returns the configuration of a topic that overrides no settings.
func (c *Config) TopicDefaults() TopicConfig {
	return TopicConfig{
		Durability:          c.Durability.Mode,
		FlushTime:           c.Durability.FlushTime,
		FlushBytes:          c.Durability.FlushBytes,
		RetentionTime:       c.Retention.Time,
		RetentionBytes:      c.Retention.Bytes,
		SegmentBytes:        c.Storage.SegmentSize,
		SegmentTime:         c.Storage.SegmentTime,
		Cleanup:             CleanupDelete,
		CompactionLagMax:    DurationUnlimited,
		TombstoneRetention:  Day,
		MessageBytesMax:     c.Producer.MaxBatchBytes,
		Overload:            c.Producer.Overload,
		Timestamp:           c.Topics.TimestampType,
		TimestampAheadMax:   c.Topics.TimestampAheadMax,
		CompressionValidate: c.Topics.ValidateCompressed,
		Queue:               queueDefaults(c.Topics.QueueBackoff),
		Message:             MessageConfig{TTL: DurationUnlimited, DedupWindow: 2 * time.Minute},
		Remote:              c.Remote.Topics,
		MirrorState:         MirrorState{LagMax: DurationUnlimited},
	}
}
