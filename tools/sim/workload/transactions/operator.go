package transactions

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// This file has what an operator does to running transactions.

func (r *Run) newOperator() *caller {
	k := r.newCaller()
	k.patient = true
	return k
}

// abortOpenTransaction looks up an instance's transaction and aborts it, as pulsectl does. The
// transaction may end between the two requests.
func (i *instance) abortOpenTransaction() {
	k, id := i.newOperator(), i.id
	if i.app.kind.native() {
		id = proto.SDKTransactionalID(netio.Anonymous.Name, id)
	}
	to := client.TransactionCoordinator(i.id, false)
	k.callNative(to, &proto.DescribeTransactionsRequest{TransactionalID: id}, func(m proto.Message, e *proto.Error) {
		if e != nil {
			k.disconnect()
			return
		}
		info := &m.(*proto.DescribeTransactionsResponse).Transactions[0]
		k.callNative(to, &proto.AbortTransactionRequest{TransactionalID: id, ProducerID: info.ProducerID,
			ProducerEpoch: info.ProducerEpoch}, func(_ proto.Message, e *proto.Error) {
			if k.disconnect(); e == nil {
				k.abortedByOperator(core.Producer{ID: core.ProducerID(info.ProducerID), Epoch: info.ProducerEpoch})
			}
		})
	})
}

// abortedByOperator records a successful abort. It ends the epoch, so neither the epoch's latest
// transaction nor any later one can commit.
func (r *Run) abortedByOperator(p core.Producer) {
	r.notef("an operator has aborted the transaction of %v", p)
	r.Count(eventOperatorAbort)
	r.abortedEpochs[p] = true
	if t := r.latest[p]; t != nil && !t.uncertain {
		t.setAborted()
	}
}

// groupChange is what an operator has done to an application's group.
type groupChange uint8

const (
	groupUnchanged groupChange = iota
	groupReset
	groupDeleted
)

// changeGroup resets the application's group to offset 0 or deletes it, and then calls then. The
// application only ends the transactions that it has begun. Its successor processes all inputs again.
func (a *application) changeGroup(then func()) {
	a.finished, a.change = true, world.Pick(a.World, groupReset, groupDeleted)
	a.notef("an operator changes group %s; deletes it: %v", a.group, a.change == groupDeleted)
	a.Changes++
	a.watcher.disconnect()
	for _, i := range a.instances {
		if !i.inTransaction {
			i.stop()
		}
	}
	if a.change == groupDeleted { // a late request would rightly create the group again
		a.mishaps.lateRequest = [client.Roles]float64{}
		for _, w := range slices.Clone(a.mishaps.held) { // a reset causes a retry, which may change the list
			w.Reset()
		}
	}
	k := a.newOperator()
	a.fenceAndChange(k, func() {
		k.disconnect()
		a.Changes--
		next := a.newApplication(a.kind)
		if a.change == groupReset {
			a.Count(eventGroupReset)
			next.group = a.group
		} else {
			a.Count(eventGroupDeleted)
		}
		next.start()
		then()
	})
}

// fenceAndChange starts over if a member's late request gets in between its steps.
func (a *application) fenceAndChange(k *caller, done func()) {
	step := func(to client.Destination, request proto.Message, then func(proto.Message)) {
		k.callNative(to, request, func(m proto.Message, e *proto.Error) {
			if e == nil || e.Code == proto.CodeUnknownGroup { // an earlier attempt has deleted it
				then(m)
			} else {
				a.fenceAndChange(k, done)
			}
		})
	}
	coordinator := client.GroupCoordinator(a.group, false)
	step(coordinator, &proto.FenceGroupRequest{Group: a.group, Force: true}, func(m proto.Message) {
		if a.change == groupDeleted {
			step(coordinator, &proto.DeleteGroupRequest{Group: a.group}, func(proto.Message) { done() })
			return
		}
		seek := func(h *client.History, then func()) {
			step(client.NativePartition(h), &proto.CommitOffsetRequest{Group: a.group, Seek: true, Purge: true,
				Items: []proto.CommitOffsetItem{{TopicID: h.Topic.ID, Partition: h.Number,
					OwnerEpoch: m.(*proto.FenceGroupResponse).Epoch, LastEpoch: -1}}},
				func(proto.Message) { then() })
		}
		seek(a.inputs.Partitions[1], func() { seek(a.inputs.Partitions[0], done) })
	})
}
