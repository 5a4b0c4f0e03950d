package mail

import "github.com/pulsemq/pulsemq/core"

// Assigned is the Body of a RequestAdmin that names the nodes of the partitions that it adds.
type Assigned struct {
	Body     any             // a *proto.CreateTopicRequest or a *proto.AlterTopicRequest
	Replicas [][]core.NodeID // for each new partition, with the preferred leader first
}
