package kafka

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
)

// Settings is the configuration of a reactor's Kafka sessions. Durations are in nanoseconds.
type Settings struct {
	NodeID core.NodeID
	// Unreachable reports whether another node of the cluster seems to be down.
	Unreachable func(core.NodeID) bool

	// HandshakeTimeout limits the time until a new connection's first request, and how long a
	// partly received request may stall.
	HandshakeTimeout int64
	// RequestTimeout applies to requests that specify no timeout.
	RequestTimeout int64

	// Reading pauses when the batch bytes in flight exceed WindowBytes on one connection, or
	// ReactorWindowBytes on one reactor. Both values are low enough that those batches fit in a
	// single partition's memory limit, even if each occupies a buffer (slab) of twice its size.
	WindowBytes, ReactorWindowBytes int

	// AutoCreate lets Metadata requests create missing topics.
	AutoCreate bool

	// ReplicasDefault is replication.factor; 0 is auto.
	ReplicasDefault int
	// PromoteTwoReplicas gives a new topic 3 replicas if a client asks for 2.
	PromoteTwoReplicas bool

	// BatchBytesMax is the largest batch that this node can receive.
	BatchBytesMax int
	// AdminBytesMax limits the size of a request that lists topics, partitions or ACLs. ConfigsBytesMax
	// limits the response to a DescribeConfigs request that is larger than requestBytesMax.
	AdminBytesMax, ConfigsBytesMax int

	// InitialRebalanceDelay is how long an empty classic group waits for more members.
	InitialRebalanceDelay int64

	// DataDir, NodeConfigs and TopicDefaults are reported to admin tools.
	DataDir       string
	NodeConfigs   []describedConfig
	TopicDefaults core.TopicConfig
	// Report is the settings report of DESCRIBE_BROKER, for pulsectl mirror check.
	Report []byte

	// FollowerFetching sends consumers to a replica in their rack.
	FollowerFetching bool

	FetchBytesMax   int // per response
	FetchRecordsMax int // per partition
	FetchWaitMax    int64
}

const (
	requestTimeout = 30 * time.Second

	// adminBytesMax limits AdminBytesMax on a broker with plenty of memory.
	adminBytesMax = 8 << 20

	// responseBytesMax limits the size of the records in one response.
	responseBytesMax = 8 << 20

	// Each shard has a memory budget for fetched batches. One connection may hold 1/connectionShare
	// of that budget, or connectionBytesMin if that is more. A response stays in memory until it is
	// complete, so it must fit in the connection's share.
	connectionShare    = 8
	connectionBytesMin = 2 << 20
)

// NewSettings extracts the Kafka sessions' settings from the configuration.
func NewSettings(c *core.Config) Settings {
	plan := core.PlanMemory(c)
	lent := int(plan.Hold) / connectionShare
	return Settings{
		NodeID:                c.Broker.NodeID,
		HandshakeTimeout:      int64(c.Network.HandshakeTimeout),
		RequestTimeout:        int64(requestTimeout),
		WindowBytes:           int(min(c.Network.WindowBytes, c.Producer.PartitionMax/4)),
		ReactorWindowBytes:    int(c.Producer.PartitionMax) / 2,
		AutoCreate:            c.Topics.AutoCreate,
		ReplicasDefault:       c.Replication.Factor,
		PromoteTwoReplicas:    c.Kafka.PromoteTwoReplicas,
		BatchBytesMax:         int(c.LargestBatch()),
		AdminBytesMax:         min(plan.Budgets[memory.Requests].Max/decodeCopies, adminBytesMax),
		ConfigsBytesMax:       int(c.Network.SendBufferMax),
		InitialRebalanceDelay: int64(c.Kafka.InitialRebalanceDelay),
		DataDir:               c.Storage.DataDir,
		NodeConfigs:           nodeConfigs(c),
		TopicDefaults:         c.TopicDefaults(),
		Report:                settingsReport(c),
		FetchBytesMax: min(max(lent, connectionBytesMin), responseBytesMax,
			int(c.Consumer.MaxFetchBytes)),
		FollowerFetching: c.Kafka.FollowerFetching,
		FetchRecordsMax:  c.Consumer.MaxFetchMessages,
		FetchWaitMax:     int64(c.Consumer.MaxFetchWait),
	}
}
