package kafka

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Settings is what the sessions of a reactor need of the configuration. Durations are nanoseconds.
type Settings struct {
	NodeID core.NodeID
	// Silent says whether another node of the cluster seems to be down.
	Silent func(core.NodeID) bool

	// HandshakeTimeout is how long a new connection may take to its first request, and the longest
	// that a begun request may stand still.
	HandshakeTimeout int64
	// RequestTimeout is for requests that leave it to the broker.
	RequestTimeout int64

	// Reading pauses beyond so many bytes of unanswered batches: of a connection, and of all. They
	// fit one partition even when each takes a slab of twice its size.
	WindowBytes, ReactorWindowBytes int

	// AutoCreate has Metadata create the topics that it names and that do not exist.
	AutoCreate bool

	// ReplicasDefault is replication.factor; 0 is auto.
	ReplicasDefault int
	// PromoteTwoReplicas gives a new topic 3 replicas if a client asks for 2.
	PromoteTwoReplicas bool

	// BatchBytesMax is the largest batch that this node can receive.
	BatchBytesMax int
	// AdminBytesMax bounds a request that lists topics or partitions, and ConfigsBytesMax the
	// response to a DescribeConfigs request above requestBytesMax.
	AdminBytesMax, ConfigsBytesMax int

	// InitialRebalanceDelay is how long an empty classic group waits for more members.
	InitialRebalanceDelay int64

	// What tools are told of the broker.
	DataDir   string
	Described []describedConfig

	// FollowerFetching sends consumers to a replica in their rack.
	FollowerFetching bool

	FetchBytesMax   int // of one answer
	FetchRecordsMax int // of one partition
	FetchWaitMax    int64
}

const (
	requestTimeout = 30 * time.Second

	// adminShare is the part of a reactor's memory that one admin request may have, up to
	// adminBytesMax. Decoding it can take 64 times as much, for a moment.
	adminShare    = 512
	adminBytesMax = 8 << 20

	// answerBytesMax bounds the records of one answer.
	answerBytesMax = 8 << 20

	// connectionShare is the part of a shard's memory that it lends to one connection, at least
	// connectionBytesMin. An answer is held until all of it is there, so it must not need more.
	connectionShare    = 32
	connectionBytesMin = 2 << 20
)

// NewSettings takes the sessions' part out of a configuration.
func NewSettings(c *core.Config) Settings {
	lent := int(c.Memory.Limit) / connectionShare / c.Broker.Shards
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
		AdminBytesMax:         min(int(c.Memory.Limit)/adminShare/c.Broker.Reactors, adminBytesMax),
		ConfigsBytesMax:       int(c.Network.SendBufferMax),
		InitialRebalanceDelay: int64(c.Kafka.InitialRebalanceDelay),
		DataDir:               c.Storage.DataDir,
		Described:             brokerConfigs(c),
		FetchBytesMax: min(max(lent, connectionBytesMin), answerBytesMax,
			int(c.Consumer.MaxFetchBytes)),
		FollowerFetching: c.Kafka.FollowerFetching,
		FetchRecordsMax:  c.Consumer.MaxFetchMessages,
		FetchWaitMax:     int64(c.Consumer.MaxFetchWait),
	}
}
