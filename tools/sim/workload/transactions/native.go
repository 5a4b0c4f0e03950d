package transactions

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
)

// nativeInstance is an instance that speaks the native protocol, as a stream consumer or a queue
// worker.
type nativeInstance struct {
	*instance
	ownerEpoch int64                // of a stream consumer
	worker     *jobSubscription     // of a queue worker
	leases     []proto.SettledRange // jobs that were leased and are not yet in a transaction
	taken      []proto.SettledRange // the jobs of the current transaction
}

// require sends a request. It continues after a success and otherwise stops the instance.
func (n *nativeInstance) require(to client.Destination, request proto.Message, then func(proto.Message)) {
	n.callNative(to, request, func(m proto.Message, e *proto.Error) {
		if e == nil {
			then(m)
		} else {
			n.stop()
		}
	})
}

func (n *nativeInstance) start() {
	n.require(n.coordinator(), &proto.InitTransactionRequest{Name: n.id,
		TimeoutMs: uint32(n.app.timeoutMillis)}, func(m proto.Message) {
		r := m.(*proto.InitTransactionResponse)
		n.adopt(r.ProducerID, r.ProducerEpoch)
		if n.app.kind == nativeQueue {
			n.worker = &jobSubscription{caller: n.caller, group: n.app.group, member: n.name,
				log: n.inputs.Partitions[0], leased: n.leased}
			n.worker.join(n.begin)
			return
		}
		// A fence gives an epoch above those of all earlier instances, without waiting for them.
		n.require(client.GroupCoordinator(n.app.group, false), &proto.FenceGroupRequest{Group: n.app.group},
			func(m proto.Message) {
				n.ownerEpoch = m.(*proto.FenceGroupResponse).Epoch
				n.takeOver(0)
			})
	})
}

// takeOver becomes the owner of each input partition from the given one on.
func (n *nativeInstance) takeOver(partition uint32) {
	if int(partition) == len(n.positions) {
		n.begin()
		return
	}
	n.require(client.NativePartition(n.inputs.Partitions[partition]), &proto.FetchOffsetsRequest{
		Group: n.app.group, Items: []proto.FetchOffsetsItem{{TopicID: n.inputs.ID,
			Partition: partition, OwnerEpoch: n.ownerEpoch}}}, func(m proto.Message) {
		r := &m.(*proto.FetchOffsetsResponse).Items[0]
		n.positions[partition] = n.app.sawOffset(partition, r.Committed, r.Metadata)
		n.takeOver(partition + 1)
	})
}

// leased keeps each job's latest delivery.
func (n *nativeInstance) leased(offset int64, attempt uint32) {
	n.leases = append(slices.DeleteFunc(n.leases, func(r proto.SettledRange) bool {
		return r.BaseOffset == offset
	}), proto.SettledRange{BaseOffset: offset, NextOffset: offset + 1, Attempt: attempt})
}

func (n *nativeInstance) takeInputs(then func(uint32, []int64)) {
	if n.worker == nil {
		then(n.nextOffsets())
		return
	}
	if len(n.leases) == 0 {
		n.worker.request(uint32(1+n.Random.IntN(2)), func() { n.After(n.stepTime(), n.begin) })
		return
	}
	count := min(len(n.leases), 2)
	n.taken, n.leases = slices.Clone(n.leases[:count]), n.leases[count:]
	slices.SortFunc(n.taken, func(a, b proto.SettledRange) int { return cmp.Compare(a.BaseOffset, b.BaseOffset) })
	var offsets []int64
	for _, r := range n.taken {
		offsets = append(offsets, r.BaseOffset)
	}
	if n.happens(n.slowJob) {
		n.After(n.Between(100e6, 500e6), func() {
			if !n.stopped {
				then(0, offsets)
			}
		})
		return
	}
	then(0, offsets)
}

func (n *nativeInstance) reference() *proto.TransactionRef {
	return &proto.TransactionRef{Name: n.id, ProducerID: int64(n.producer.ID),
		ProducerEpoch: n.producer.Epoch}
}

// run sends the offset or the acks in parallel with the batches.
func (n *nativeInstance) run(t *transaction) {
	var request proto.Message = &proto.CommitOffsetRequest{Group: n.app.group,
		Transaction: n.reference(), Items: []proto.CommitOffsetItem{{TopicID: n.inputs.ID,
			Partition: t.partition, OwnerEpoch: n.ownerEpoch, Offset: slices.Max(t.inputs) + 1,
			LastEpoch: -1, Metadata: strconv.Itoa(t.number)}}}
	if n.worker != nil {
		request = &proto.SettleRequest{Group: n.app.group, MemberID: n.name, TopicID: n.inputs.ID,
			Ranges: n.taken, Transaction: n.reference()}
	}
	inputs := n.nativeExchange(client.NativePartition(n.inputs.Partitions[t.partition]), request,
		func(_ proto.Message, e *proto.Error, v verdict) verdict {
			if v == rejected && e.Code == proto.CodeLeaseLost {
				n.Count(eventLeaseLost)
			} else if v == rejected {
				n.Count(eventOffsetRejected)
				n.offsetRejected = true
			}
			return v
		})
	n.produce(t, n.prepareBatch, []*exchange{inputs}, func(ok bool) {
		if ok {
			n.staged(t, func() { n.end(t, !n.happens(n.abort)) })
		} else {
			n.end(t, false)
		}
	})
}

func (n *nativeInstance) prepareBatch(b *resultBatch, sent proto.Batch, acked func(int64),
	outOfOrder func() verdict) *exchange {
	h := b.output.History
	return n.nativeExchange(client.NativePartition(h), &proto.ProduceRequest{TopicID: h.Topic.ID,
		Partition: h.Number, LeaderEpoch: -1, Acks: proto.AcksDurable, Batch: sent,
		Transaction: n.reference()}, func(m proto.Message, e *proto.Error, v verdict) verdict {
		if e == nil {
			acked(m.(*proto.ProduceResponse).BaseOffset)
		} else if e.Code == proto.CodeOutOfOrderSequence || e.Code == proto.CodeUnknownProducer {
			return outOfOrder()
		}
		return v
	})
}

// end commits or aborts. An application that gives up on a commit tries to abort instead.
func (n *nativeInstance) end(t *transaction, commit bool) {
	if commit {
		n.requestCommit(t)
	}
	var response *proto.EndTransactionResponse
	var failure *proto.Error
	x := n.nativeExchange(n.coordinator(), &proto.EndTransactionRequest{Transaction: *n.reference(),
		Commit: commit}, func(m proto.Message, e *proto.Error, v verdict) verdict {
		response, _ = m.(*proto.EndTransactionResponse)
		failure = e
		return v
	})
	x.mayGiveUp, x.done = commit, func(v verdict) {
		switch v {
		case gaveUp:
			n.Count(eventCommitGivenUp)
			n.end(t, false)
		case rejected:
			n.Count(eventFenced)
			if failure.Code == proto.CodeTransactionAborted ||
				failure.Code == proto.CodeUnknownTransaction && commit && x.attempts == 1 {
				n.ended(t, false)
			}
			n.stop()
		default:
			n.ended(t, commit)
			if n.adopt(response.ProducerID, response.ProducerEpoch); !commit && n.mustRejoin() {
				n.stop()
			}
			n.begin()
		}
	}
	n.call(x)
}
