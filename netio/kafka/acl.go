package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
)

// Admin UIs for Kafka ask which operations the client is authorized for, to decide which actions to
// offer.

const (
	operationsDescribe = 1<<kmsg.ACLOperationDescribe | 1<<kmsg.ACLOperationDescribeConfigs
	operationsAlter    = 1<<kmsg.ACLOperationCreate | 1<<kmsg.ACLOperationAlter |
		1<<kmsg.ACLOperationAlterConfigs
)

// operationsOfPermissions maps each permission to a bit set of Kafka operations.
var operationsOfPermissions = map[proto.Resource]map[proto.Right]int32{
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

// operationsNotRequested is returned when a request does not ask for authorized operations.
const operationsNotRequested = -1 << 31

// operations returns the operations that the client is authorized to perform.
func (s *session) operations(requested bool, resource proto.Resource, name string) (bits int32) {
	if !requested {
		return operationsNotRequested
	}
	for permission, operations := range operationsOfPermissions[resource] {
		if s.conn.May(resource, name, permission) {
			bits |= operations
		}
	}
	return bits
}
