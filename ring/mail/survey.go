package mail

import "github.com/pulsemq/pulsemq/proto"

// Survey asks a shard about a group in all the partitions that the shard serves.
type Survey struct {
	Group string
	// Served is filled in by the shard, in no particular order. The response is complete for these
	// partitions. It says nothing about others, such as those that the node is still taking over.
	Served []proto.TopicPartition
}
