package main

import (
	"fmt"
	"strconv"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// transactorGroup is the group whose offset each transaction commits. The offset's metadata is the
// transaction's number.
const transactorGroup = "transactor"

// transactor runs one transaction at a time. A transaction writes batches to the topics of plain
// producers, commits an offset, and may ack jobs. After any error, a new process takes over.
type transactor struct {
	*tieringRun
	offsets *tieredPartition // where the group's offset is stored
	client  *client

	processes  int
	reference  proto.TransactionRef
	ownerEpoch int64
	sequences  map[*history]int32

	worker *worker // it has leased jobs for the next transaction, unless it is nil
	jobs   proto.SettledRange

	requested   []bool // by transaction: whether its commit was requested
	committed   int    // the number of the last transaction that is known to be committed, plus one
	protected   int    // the value of committed that a restore must bring back
	committedAt int64  // when that transaction began
	lastError   *proto.Error
}

// start begins the first process. x may be nil.
func (x *transactor) start() {
	if x != nil {
		x.client, x.worker, x.committed = x.newClient("transactor"), nil, x.protected
		x.restart()
	}
}

// call sends a request once. Unless it succeeds, the process is replaced.
func (x *transactor) call(to destination, request proto.Message, then func(proto.Message)) {
	p := x.client.to(x.leaderNode(to))
	if p == nil {
		x.after(30e6, func() { x.call(to, request, then) })
		return
	}
	p.ask(request, func(m proto.Message, e *proto.Error) {
		if m != nil {
			e = firstItemError(m)
		}
		if _, takeover := m.(*proto.FetchOffsetsResponse); takeover && e != nil && e.Code == proto.CodeOffsetOutOfRange {
			e = nil // retention has passed the group's offset
		}
		if m != nil && e == nil {
			then(m)
			return
		}
		x.lastError = e
		x.after(x.between(10e6, 200e6), x.restart)
	})
}

func (x *transactor) coordinator() destination {
	return transactionCoordinator(x.reference.Name, false)
}

// restart gets a producer ID, and takes over the group's offset. The last process's transaction stays
// open until it times out.
func (x *transactor) restart() {
	if x.calm {
		return
	}
	x.processes++
	x.reference = proto.TransactionRef{Name: fmt.Sprint("transactor-", x.processes)}
	x.call(x.coordinator(), &proto.InitTransactionRequest{Name: x.reference.Name, TimeoutMs: transactionTimeout / 1e6},
		func(m proto.Message) {
			id := m.(*proto.InitTransactionResponse)
			x.tookProducerID(id.ProducerID)
			x.adopt(id.ProducerID, id.ProducerEpoch)
			x.call(groupCoordinator(transactorGroup, false), &proto.FenceGroupRequest{Group: transactorGroup},
				func(m proto.Message) { x.takeOver(m.(*proto.FenceGroupResponse).Epoch) })
		})
}

// transactionTimeout is short, because an open transaction delays restore points.
const transactionTimeout = 400e6

func (x *transactor) adopt(id int64, epoch int16) {
	x.reference.ProducerID, x.reference.ProducerEpoch, x.sequences = id, epoch, map[*history]int32{}
}

func (x *transactor) takeOver(epoch int64) {
	if epoch <= x.ownerEpoch {
		x.fail("a new member of %s gets epoch %d, and an earlier member had %d", transactorGroup, epoch, x.ownerEpoch)
	}
	x.ownerEpoch = epoch
	h := x.offsets.history
	x.call(nativePartition(h), &proto.FetchOffsetsRequest{Group: transactorGroup, Items: []proto.FetchOffsetsItem{{
		TopicID: h.topic.id, Partition: h.number, OwnerEpoch: epoch}}}, func(m proto.Message) {
		number, err := strconv.Atoi(m.(*proto.FetchOffsetsResponse).Items[0].Metadata)
		switch {
		case err != nil:
			number = -1
		case !x.requested[number]:
			x.fail("aborted offset: %s has the offset of transaction %d", transactorGroup, number)
		}
		if number+1 < x.committed {
			x.fail("lost: %s has the offset of transaction %d, and %d was committed", transactorGroup, number,
				x.committed-1)
		}
		x.begin()
	})
}

// openTransaction is a transaction's work so far.
type openTransaction struct {
	number  int
	began   int64
	batches map[*sentBatch]int64 // their offsets
	order   []*sentBatch
	worker  *worker
	jobs    proto.SettledRange
}

func (x *transactor) begin() {
	if x.calm {
		return
	}
	t := &openTransaction{number: len(x.requested), began: x.clock.monotonic, batches: map[*sentBatch]int64{}}
	x.requested = append(x.requested, false)
	x.write(t)
}

// write adds batches to the transaction. They count as refused until its commit is requested.
func (x *transactor) write(t *openTransaction) {
	p := pick(x.world, x.partitions...)
	if p.topic.letters || p.tiered.doomed || p.tiered.plain {
		p = x.offsets
	}
	h := p.history
	b := &sentBatch{attempt: x.forge(nil, 0), history: h, base: -1}
	b.producer, b.sequence, b.refused = x.reference.ProducerID, x.sequences[h], true
	b.batch.SetProducer(b.producer, x.reference.ProducerEpoch, b.sequence)
	x.batches[b.number] = b
	x.sequences[h] += int32(b.span)
	h.abortable += b.span
	reference := x.reference
	x.call(nativePartition(h), &proto.ProduceRequest{TopicID: h.topic.id, Partition: h.number, LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: b.batch, Transaction: &reference}, func(m proto.Message) {
		t.batches[b], t.order = m.(*proto.ProduceResponse).BaseOffset, append(t.order, b)
		if x.chance(3) {
			x.write(t)
		} else {
			x.stageOffset(t)
		}
	})
}

func (x *transactor) stageOffset(t *openTransaction) {
	h, reference := x.offsets.history, x.reference
	x.call(nativePartition(h), &proto.CommitOffsetRequest{Group: transactorGroup, Transaction: &reference,
		Items: []proto.CommitOffsetItem{{TopicID: h.topic.id, Partition: h.number, OwnerEpoch: x.ownerEpoch,
			Offset: max(h.end, int64(x.offsets.start)), LastEpoch: -1, Metadata: strconv.Itoa(t.number)}}}, func(proto.Message) {
		end := func(proto.Message) { x.after(x.between(0, transactionTimeout/2), func() { x.end(t) }) }
		if t.worker, t.jobs, x.worker = x.worker, x.jobs, nil; t.worker == nil {
			end(nil)
			return
		}
		g := t.worker.group
		x.call(nativePartition(g.history), &proto.SettleRequest{Group: g.topic.group(),
			MemberID: t.worker.member.join.MemberID, TopicID: g.topic.id, Partition: g.number,
			Ranges: []proto.SettledRange{t.jobs}, Transaction: &reference}, end)
	})
}

func (x *transactor) end(t *openTransaction) {
	commit := !x.chance(3)
	if commit {
		x.requested[t.number] = true
		for _, b := range t.order {
			b.refused = false
		}
		for offset := t.jobs.BaseOffset; t.worker != nil && offset < t.jobs.NextOffset; offset++ {
			t.worker.group.task(offset).ackSent = true
		}
	}
	x.call(x.coordinator(), &proto.EndTransactionRequest{Transaction: x.reference, Commit: commit},
		func(m proto.Message) {
			if commit {
				x.recordCommit(t)
			} else {
				x.count(eventTransactionAbort)
			}
			next := m.(*proto.EndTransactionResponse)
			x.adopt(next.ProducerID, next.ProducerEpoch)
			x.after(x.between(0, 300e6), x.begin)
		})
}

func (x *transactor) recordCommit(t *openTransaction) {
	x.count(eventTransactionCommit)
	x.committed, x.committedAt = t.number+1, t.began
	for _, b := range t.order {
		b.history.place(b, t.batches[b])
		b.history.abortable -= b.span
	}
	if t.worker != nil {
		x.count(eventJobInTransaction)
		t.worker.group.ended(&t.jobs)
	}
}

// missing describes the lack of a commit that began after a time. x may be nil.
func (x *transactor) missing(since int64) string {
	if x == nil || x.committedAt > since {
		return ""
	}
	return fmt.Sprintf("no transaction commits on %s; last error: %v", core.TransactionsTopic, x.lastError)
}
