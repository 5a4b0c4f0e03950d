package access

import (
	"math/bits"

	"github.com/pulsemq/pulsemq/proto"
)

// This file defines what each grant and each ACL operation permits.

// ACLs are finer than grants, so requests also check the following permissions. They can't be granted
// on their own, and are never stored or sent.
const (
	Create proto.Right = iota + 16
	Delete
	DeleteRecords
	Alter // add partitions
	DescribeConfigs
	AlterConfigs
	ResetOffsets // change a group's offsets without being a member
	Subscribe    // name a topic in a Kafka heartbeat
	DescribeCluster
	ListACLs // also Kafka's list of SCRAM users
	DescribeQuotas
	AlterQuotas
	IdempotentWrite
)

// OperationSet has one bit for each ACL operation, as in Kafka's authorized operations.
type OperationSet uint16

const (
	opRead            OperationSet = 1 << proto.ACLOperationRead
	opWrite           OperationSet = 1 << proto.ACLOperationWrite
	opCreate          OperationSet = 1 << proto.ACLOperationCreate
	opDelete          OperationSet = 1 << proto.ACLOperationDelete
	opAlter           OperationSet = 1 << proto.ACLOperationAlter
	opDescribe        OperationSet = 1 << proto.ACLOperationDescribe
	opClusterAction   OperationSet = 1 << proto.ACLOperationClusterAction
	opDescribeConfigs OperationSet = 1 << proto.ACLOperationDescribeConfigs
	opAlterConfigs    OperationSet = 1 << proto.ACLOperationAlterConfigs
	opIdempotentWrite OperationSet = 1 << proto.ACLOperationIdempotentWrite
)

// meaning names the grant and the ACL operation that each give a permission. A deny of the operation
// takes the permission away.
type meaning struct {
	permission proto.Right
	grant      PermissionSet // at most one permission
	operation  OperationSet
}

var meanings = [len(grantable)][]meaning{
	proto.ResourceTopic: {
		{proto.RightSee, see, opDescribe},
		{proto.RightConsume, consume, opRead},
		{proto.RightProduce, produce, opWrite},
		{Create, manage, opCreate},
		{Delete, manage, opDelete},
		{DeleteRecords, manage, opDelete},
		{Alter, manage, opAlter},
		{DescribeConfigs, see, opDescribeConfigs},
		{AlterConfigs, manage, opAlterConfigs},
		{ResetOffsets, see, opRead},
		{Subscribe, consume, opDescribe},
	},
	proto.ResourceGroup: {
		{proto.RightSee, see, opDescribe},
		{proto.RightJoin, join, opRead},
		{Delete, manage, opDelete},
		{DescribeConfigs, see, opDescribeConfigs},
		{AlterConfigs, manage, opAlterConfigs},
		{ResetOffsets, manage, opRead},
	},
	proto.ResourceTransaction: {
		{proto.RightSee, see, opDescribe},
		{proto.RightProduce, produce, opWrite},
		{proto.RightManage, manage, opAlter}, // Kafka can't abort another client's transaction
	},
	proto.ResourceCluster: {
		{DescribeCluster, operate, opDescribe},
		{DescribeConfigs, operate, opDescribeConfigs},
		{proto.RightManage, manage, opAlter},
		{proto.RightSecure, secure, opAlter},
		{ListACLs, secure, opDescribe},
		{DescribeQuotas, secure, opDescribeConfigs},
		{AlterQuotas, secure, opAlterConfigs},
		{Create, 0, opCreate},
		{Delete, 0, opDelete},
		{IdempotentWrite, 0, opIdempotentWrite},
	},
}

// composites are the permissions that no single operation stands for. Each needs all of its parts.
var composites = [len(grantable)]struct{ whole, parts PermissionSet }{
	proto.ResourceTopic:   {manage, 1<<Create | 1<<Delete | 1<<Alter | 1<<AlterConfigs},
	proto.ResourceGroup:   {manage, 1<<Delete | 1<<AlterConfigs | 1<<ResetOffsets},
	proto.ResourceCluster: {operate, 1<<DescribeCluster | 1<<DescribeConfigs},
}

// reported has the authorized operations that Kafka's clients are told for each grant.
var reported = [len(grantable)][proto.RightSecure + 1]OperationSet{
	proto.ResourceTopic: {
		proto.RightSee:     opDescribe | opDescribeConfigs,
		proto.RightConsume: opRead,
		proto.RightProduce: opWrite,
		proto.RightManage:  opCreate | opDelete | opAlter | opAlterConfigs,
	},
	proto.ResourceGroup: {
		proto.RightSee:    opDescribe | opDescribeConfigs,
		proto.RightJoin:   opRead,
		proto.RightManage: opDelete | opAlterConfigs,
	},
	proto.ResourceCluster: {
		proto.RightOperate: opDescribe | opDescribeConfigs | opCreate | opAlter | opAlterConfigs |
			opClusterAction | opIdempotentWrite,
	},
}

// GrantFor returns the grantable permission that includes a permission. Errors and the audit log name it.
func GrantFor(resource proto.Resource, permission proto.Right) proto.Right {
	for _, m := range meanings[resource] {
		if m.permission == permission && m.grant != 0 {
			return proto.Right(bits.TrailingZeros32(uint32(m.grant)))
		}
	}
	return permission
}

func grantEffect(resource proto.Resource, permission proto.Right) effect {
	e := effect{allowedOperations: reported[resource][permission] | reported[resource][proto.RightSee]}
	for _, m := range meanings[resource] {
		if m.grant&(1<<permission|see) != 0 {
			e.allowed |= 1 << m.permission
		}
	}
	return e
}

func aclEffect(resource proto.Resource, a *ACL) effect {
	operations := OperationSet(1) << a.Operation
	switch {
	case a.Operation == proto.ACLOperationAll:
		operations = ^OperationSet(0)
	case a.Deny: // a deny implies nothing
	case operations&(opRead|opWrite|opDelete|opAlter) != 0:
		operations |= opDescribe
	case operations == opAlterConfigs:
		operations |= opDescribeConfigs
	}
	var permissions PermissionSet
	for _, m := range meanings[resource] {
		if m.operation&operations != 0 {
			permissions |= 1 << m.permission
		}
	}
	if !a.Deny {
		return effect{allowed: permissions, allowedOperations: operations}
	}
	if c := composites[resource]; permissions&c.parts != 0 {
		permissions |= c.whole
	}
	return effect{denied: permissions, deniedOperations: operations}
}

// Operations returns Kafka's authorized operations on a topic, a group or the cluster.
func (p *Permissions) Operations(resource proto.Resource, name string) OperationSet {
	var supported OperationSet
	for _, operations := range reported[resource] {
		supported |= operations
	}
	e := p.effectOn(resource, name)
	operations := e.allowedOperations &^ e.deniedOperations & supported
	if operations&opDescribe == 0 {
		return 0
	}
	return operations
}
