package client

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// role is the purpose of a client's connection. A client has one connection per role and partition.
type role uint8

const (
	ToPartition role = iota
	toCoordinator
	ToGroup
	ToJobs // a queue worker's subscription
	Roles
)

// Destination is the leader of a partition, in one protocol and role.
type Destination struct {
	Role      role
	Kafka     bool
	Topic     string
	Partition uint32 // unless key is set
	key       string // a group or transactional ID, which is hashed to the partition
}

func NativePartition(h *History) Destination {
	return Destination{Topic: h.Topic.Name, Partition: h.Number}
}

func KafkaPartition(h *History) Destination {
	return Destination{Kafka: true, Topic: h.Topic.Name, Partition: h.Number}
}

func GroupCoordinator(group string, kafka bool) Destination {
	return Destination{Role: ToGroup, Kafka: kafka, Topic: core.GroupsTopic, key: group}
}

func TransactionCoordinator(id string, kafka bool) Destination {
	return Destination{Role: toCoordinator, Kafka: kafka, Topic: core.TransactionsTopic, key: id}
}

// In returns the destination's partition number and leader according to a view, or leader 0.
func (d Destination) In(view core.View) (uint32, core.NodeID) {
	if view == nil || view.TopicByName(d.Topic) == nil {
		return 0, 0
	}
	partitions, number := view.TopicByName(d.Topic).Partitions, d.Partition
	if d.key != "" {
		number = proto.PartitionForKey([]byte(d.key), uint32(len(partitions)))
	}
	return number, partitions[number].Leader
}
