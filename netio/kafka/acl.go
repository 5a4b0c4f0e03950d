package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
)

// Consoles ask for a client's authorized operations to decide what to offer.

const (
	operationsDescribe = 1<<kmsg.ACLOperationDescribe | 1<<kmsg.ACLOperationDescribeConfigs
	operationsAlter    = 1<<kmsg.ACLOperationCreate | 1<<kmsg.ACLOperationAlter |
		1<<kmsg.ACLOperationAlterConfigs
)

// operationsOfRights has a bit for each of Kafka's operations that a right stands for.
var operationsOfRights = map[proto.Resource]map[proto.Right]int32{
	proto.ResourceTopic: {
		proto.RightSee:     operationsDescribe,
		proto.RightConsume: 1 << kmsg.ACLOperationRead,
		proto.RightProduce: 1 << kmsg.ACLOperationWrite,
		proto.RightManage:  operationsAlter | 1<<kmsg.ACLOperationDelete,
	},
	proto.ResourceGroup: {
		proto.RightSee:    operationsDescribe,
		proto.RightJoin:   1 << kmsg.ACLOperationRead,
		proto.RightManage: 1<<kmsg.ACLOperationDelete | 1<<kmsg.ACLOperationAlterConfigs,
	},
	proto.ResourceCluster: {
		proto.RightOperate: operationsDescribe | operationsAlter |
			1<<kmsg.ACLOperationClusterAction | 1<<kmsg.ACLOperationIdempotentWrite,
	},
}

// operationsNotAsked stands for authorized operations that a request does not want.
const operationsNotAsked = -1 << 31

// operations are those that the client is authorized for.
func (s *session) operations(asked bool, resource proto.Resource, name string) (bits int32) {
	if !asked {
		return operationsNotAsked
	}
	for right, operations := range operationsOfRights[resource] {
		if s.conn.May(resource, name, right) {
			bits |= operations
		}
	}
	return bits
}
