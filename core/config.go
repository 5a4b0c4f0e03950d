package core

import (
	"log/slog"
	"net"
	"strconv"
	"strings"
	"time"
)

// Config is what an operator chose for one broker. Each field is a key declared
// in config_key.go under the same name; ParseConfig fills and checks it. After
// that no field is "auto" except those of addresses that say so.
type Config struct {
	Broker      BrokerConfig
	Memory      MemoryConfig
	Network     NetworkConfig
	Kafka       KafkaConfig
	Admin       AdminConfig
	Storage     StorageConfig
	Durability  DurabilityConfig
	Partitions  PartitionsConfig
	Replication ReplicationConfig
	Cluster     ClusterConfig
	Topics      TopicsConfig
	Retention   RetentionConfig
	Producer    ProducerConfig
	Consumer    ConsumerConfig
	Offsets     OffsetsConfig
	Log         LogConfig
	Metrics     MetricsConfig
	TLS         TLSConfig
	Security    SecurityConfig
	OIDC        OIDCConfig
	Audit       AuditConfig
}

// BrokerConfig is the process and its threads.
type BrokerConfig struct {
	NodeID          NodeID
	Rack            string // empty: a rack of its own
	Shards          int
	Reactors        int
	PinThreads      bool
	ShutdownTimeout time.Duration
}

// MemoryConfig bounds the process.
type MemoryConfig struct {
	Limit Size
}

// NetworkConfig is the clients' listener and what one connection may do.
type NetworkConfig struct {
	Host string
	Port int // 0 takes any free port

	AdvertisedHost string // empty is the address at which a client has reached the broker
	AdvertisedPort int    // 0 is the port that the listener got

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
}

// KafkaConfig is the listener for clients of Kafka.
type KafkaConfig struct {
	Host string // empty is network.host until the configuration is resolved
	Port int    // 0 takes any free port, KafkaOff is no listener
	// Optional says that nobody has set the port: when it is taken, the broker does without.
	Optional bool

	InitialRebalanceDelay time.Duration
	PromoteTwoReplicas    bool
	FollowerFetching      bool

	AdvertisedHost string // as in NetworkConfig
	AdvertisedPort int
}

// KafkaOff is the kafka.port of a broker that serves no clients of Kafka.
const KafkaOff = -1

// AdminConfig is the HTTP listener for metrics, health and profiles.
type AdminConfig struct {
	Host  string
	Port  int // 0 takes any free port
	Pprof bool

	SampleInterval time.Duration
	Console        bool
	Anonymous      AnonymousAccess
	AllowedHosts   string // with commas between them
	TraceURL       string
}

// StorageConfig is the data folder and how it is written, read and kept.
type StorageConfig struct {
	DataDir            string
	Disk               DiskChoice
	SegmentSize        Size
	SegmentTime        time.Duration
	JournalSize        Size // of one shard
	JournalFileSize    Size
	MinFree            Size
	TailCache          Size // of all shards together
	FlushBytes         Size
	RetentionInterval  time.Duration
	CompactionInterval time.Duration
	ClockJumpMax       time.Duration
	ScrubRate          Size          // per second, of all shards together
	ScrubInterval      time.Duration // unlimited: only when asked
}

// DurabilityConfig is the default promise of an acknowledgement.
type DurabilityConfig struct {
	Mode       Durability
	FlushTime  time.Duration
	FlushBytes Size
	BurstTime  time.Duration
}

// PartitionsConfig is the default shape of a topic.
type PartitionsConfig struct {
	DefaultCount int
}

// ReplicationConfig is the default number of copies.
type ReplicationConfig struct {
	Factor int // 0 stays auto: it follows the number of nodes
}

// ClusterConfig is how nodes reach each other. Without an address to listen on and without seeds
// the broker is alone.
type ClusterConfig struct {
	Listen     string // HOST:PORT
	Advertised string // HOST:PORT; empty is Listen
	Seeds      string // HOST:PORT, with commas between them
	Name       string // empty is none

	SuspectTimeout  time.Duration
	ClockSkewMax    time.Duration
	RebuildAfter    time.Duration
	CopyRate        Size // per second
	ForceController int  // a metadata epoch; 0 is none

	// Files of mutual TLS between nodes; empty is none.
	CertFile, KeyFile, CAFile, CRLFile string
}

// Enabled says whether the broker is a node of a cluster, if only the first.
func (c *ClusterConfig) Enabled() bool { return c.Listen != "" || c.Seeds != "" }

// SeedList are the seeds one by one.
func (c *ClusterConfig) SeedList() (list []string) {
	for _, seed := range strings.Split(c.Seeds, ",") {
		if seed = strings.TrimSpace(seed); seed != "" {
			list = append(list, seed)
		}
	}
	return list
}

// TopicsConfig is the default of topics that do not say otherwise.
type TopicsConfig struct {
	AutoCreate         bool
	ValidateCompressed bool
	TimestampType      TimestampType
	TimestampAheadMax  time.Duration
}

// RetentionConfig is how long records are kept by default.
type RetentionConfig struct {
	Time  time.Duration
	Bytes Size // of one partition
}

// ProducerConfig bounds what producers send.
type ProducerConfig struct {
	MaxBatchSize  int // records
	MaxBatchBytes Size
	Expiry        time.Duration
	Overload      Overload
	PartitionMax  Size // in memory, of one partition
}

// ConsumerConfig bounds what one fetch answers.
type ConsumerConfig struct {
	MaxFetchMessages int
	MaxFetchBytes    Size
	MaxFetchWait     time.Duration
}

// OffsetsConfig is about what consumer groups commit.
type OffsetsConfig struct {
	Retention time.Duration
}

// LogConfig is the broker's own log.
type LogConfig struct {
	Level  slog.Level
	Format LogFormat
}

// MetricsConfig is the metrics page.
type MetricsConfig struct {
	PerTopic bool
}

// DiskChoice says which disk driver serves the shards.
type DiskChoice uint8

const (
	// DiskAuto takes io_uring where the kernel allows it, else worker threads.
	DiskAuto DiskChoice = iota
	// DiskUring refuses to start without io_uring.
	DiskUring
	// DiskPosix uses worker threads and ordinary system calls.
	DiskPosix
)

var diskChoices = []string{"auto", "uring", "posix"}

// String returns the choice as configuration writes it.
func (c DiskChoice) String() string { return diskChoices[c] }

// LogFormat says how the log's lines are written.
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

// Machine is what the defaults of a broker depend on.
type Machine struct {
	CPUs        int
	MemoryBytes Size // of the control group or the machine, whichever is less
}

// resolve replaces every "auto" by what it stands for on this machine.
func (c *Config) resolve(m Machine) {
	Assert(m.CPUs > 0 && m.MemoryBytes > 0, "a machine has processors and memory")
	limit := c.Memory.Limit
	if limit == 0 {
		// Whole mebibytes read better in logs, and half of an odd number is no better.
		limit = max(memoryLimitMin, m.MemoryBytes/2/MiB*MiB)
	}
	// Many processors with little memory, as control groups make them, get fewer threads.
	threads := min(m.CPUs, 2+int(max(0, limit-memoryLimitMin)/memoryPerThreadMin))
	switch {
	case c.Broker.Shards == 0 && c.Broker.Reactors == 0:
		c.Broker.Shards = max(1, threads/2)
		c.Broker.Reactors = max(1, threads-c.Broker.Shards)
	case c.Broker.Shards == 0:
		c.Broker.Shards = max(1, threads-c.Broker.Reactors)
	case c.Broker.Reactors == 0:
		c.Broker.Reactors = max(1, threads-c.Broker.Shards)
	}
	c.Broker.Shards = min(c.Broker.Shards, ShardsMax)
	c.Broker.Reactors = min(c.Broker.Reactors, ReactorsMax)
	if c.Memory.Limit == 0 {
		c.Memory.Limit = max(limit, memoryNeed(c.Broker.Shards+c.Broker.Reactors))
	}
	if c.Storage.TailCache == 0 {
		c.Storage.TailCache = max(tailCacheMin, c.Memory.Limit/tailCacheShare/MiB*MiB)
	}
	if c.Producer.PartitionMax == 0 {
		c.Producer.PartitionMax = max(partitionMaxMin,
			c.Memory.Limit/partitionMaxShare/Size(c.Broker.Shards)/MiB*MiB)
	}
	if c.Kafka.Host == "" {
		c.Kafka.Host = c.Network.Host
	}
	if c.Network.AdvertisedHost == "" && !hostIsWildcard(c.Network.Host) {
		c.Network.AdvertisedHost = c.Network.Host
	}
	if c.Kafka.AdvertisedHost == "" {
		c.Kafka.AdvertisedHost = c.Network.AdvertisedHost
		if c.Kafka.Host != c.Network.Host && !hostIsWildcard(c.Kafka.Host) {
			c.Kafka.AdvertisedHost = c.Kafka.Host
		}
	}
	if c.Network.AdvertisedPort == 0 {
		c.Network.AdvertisedPort = c.Network.Port
	}
	if c.Cluster.Listen == "" && c.Cluster.Seeds != "" {
		c.Cluster.Listen = net.JoinHostPort(c.Network.Host, clusterPort)
	}
	if host, _, err := net.SplitHostPort(c.Cluster.Listen); c.Cluster.Advertised == "" &&
		err == nil && !hostIsWildcard(host) {
		c.Cluster.Advertised = c.Cluster.Listen
	}
	if _, nodes, _ := net.SplitHostPort(c.Cluster.Listen); c.Kafka.Optional &&
		(c.Kafka.Port == c.Network.Port || c.Kafka.Port == c.Admin.Port ||
			strconv.Itoa(c.Kafka.Port) == nodes) {
		c.Kafka.Port = KafkaOff // the operator has chosen the port for something else
	}
	if c.Kafka.AdvertisedPort == 0 && c.Kafka.Port != KafkaOff {
		c.Kafka.AdvertisedPort = c.Kafka.Port
	}
}

// clusterPort is where nodes listen for each other unless an operator says otherwise.
const clusterPort = "9091"

// memoryNeed is the least memory in which so many threads work.
func memoryNeed(threads int) Size {
	return memoryLimitMin + Size(max(0, threads-2))*memoryPerThreadMin
}

// IngestBytes is the least memory that each pair of a shard and a reactor has for incoming batches.
func (c *Config) IngestBytes() Size {
	return c.Memory.Limit / 4 / Size(max(1, c.Broker.Shards*c.Broker.Reactors))
}

// LargestBatch is the size up to which this node honors a topic's max.message.bytes. Above
// producer.max-batch-bytes, two such batches must fit IngestBytes.
func (c *Config) LargestBatch() Size {
	return min(BatchBytesMax, max(c.Producer.MaxBatchBytes, c.IngestBytes()/2-SlabClassBytesMax))
}

// TopicDefaults is what a topic's keys are when the topic does not set them.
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
		Queue:               queueDefaults(),
		Message:             messageDefaults(),
	}
}
