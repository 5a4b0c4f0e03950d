package tiering

import (
	"fmt"
	"strconv"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// transactorGroup is the group whose offset each transaction commits. The offset's metadata is the
// transaction's number.
const transactorGroup = "transactor"

// transactor runs one transaction at a time. A transaction writes batches to the topics of plain
// producers, commits an offset, and may ack jobs. After any error, a new process takes over.
type transactor struct {
	*Run
	offsets *tieredPartition // where the group's offset is stored
	client  *client.Client

	processes  int
	reference  proto.TransactionRef
	ownerEpoch int64
	sequences  map[*client.History]int32

	worker *client.Worker // it has leased jobs for the next transaction, unless it is nil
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
		x.client, x.worker, x.committed = x.NewClient("transactor"), nil, x.protected
		x.restart()
	}
}

// call sends a request once. Unless it succeeds, the process is replaced.
func (x *transactor) call(to client.Destination, request proto.Message, then func(proto.Message)) {
	p := x.client.ConnTo(x.leaderNode(to))
	if p == nil {
		x.After(30e6, func() { x.call(to, request, then) })
		return
	}
	p.Request(request, func(m proto.Message, e *proto.Error) {
		if m != nil {
			e = client.FirstItemError(m)
		}
		if _, takeover := m.(*proto.FetchOffsetsResponse); takeover && e != nil && e.Code == proto.CodeOffsetOutOfRange {
			e = nil // retention has passed the group's offset
		}
		if m != nil && e == nil {
			then(m)
			return
		}
		x.lastError = e
		x.After(x.Between(10e6, 200e6), x.restart)
	})
}

func (x *transactor) coordinator() client.Destination {
	return client.TransactionCoordinator(x.reference.Name, false)
}

// restart gets a producer ID, and takes over the group's offset. The last process's transaction stays
// open until it times out.
func (x *transactor) restart() {
	if x.Calm {
		return
	}
	x.processes++
	x.reference = proto.TransactionRef{Name: fmt.Sprint("transactor-", x.processes)}
	x.call(x.coordinator(), &proto.InitTransactionRequest{Name: x.reference.Name, TimeoutMs: transactionTimeout / 1e6},
		func(m proto.Message) {
			id := m.(*proto.InitTransactionResponse)
			x.TookProducerID(id.ProducerID)
			x.adopt(id.ProducerID, id.ProducerEpoch)
			x.call(client.GroupCoordinator(transactorGroup, false), &proto.FenceGroupRequest{Group: transactorGroup},
				func(m proto.Message) { x.takeOver(m.(*proto.FenceGroupResponse).Epoch) })
		})
}

// transactionTimeout is short, because an open transaction delays restore points.
const transactionTimeout = 400e6

func (x *transactor) adopt(id int64, epoch int16) {
	x.reference.ProducerID, x.reference.ProducerEpoch, x.sequences = id, epoch, map[*client.History]int32{}
}

func (x *transactor) takeOver(epoch int64) {
	if epoch <= x.ownerEpoch {
		x.Fail("a new member of %s gets epoch %d, and an earlier member had %d", transactorGroup, epoch, x.ownerEpoch)
	}
	x.ownerEpoch = epoch
	h := x.offsets.History
	x.call(client.NativePartition(h), &proto.FetchOffsetsRequest{Group: transactorGroup, Items: []proto.FetchOffsetsItem{{
		TopicID: h.Topic.ID, Partition: h.Number, OwnerEpoch: epoch}}}, func(m proto.Message) {
		number, err := strconv.Atoi(m.(*proto.FetchOffsetsResponse).Items[0].Metadata)
		switch {
		case err != nil:
			number = -1
		case !x.requested[number]:
			x.Fail("aborted offset: %s has the offset of transaction %d", transactorGroup, number)
		}
		if number+1 < x.committed {
			x.Fail("lost: %s has the offset of transaction %d, and %d was committed", transactorGroup, number,
				x.committed-1)
		}
		x.begin()
	})
}

// openTransaction is a transaction's work so far.
type openTransaction struct {
	number  int
	began   int64
	batches map[*client.Batch]int64 // their offsets
	order   []*client.Batch
	worker  *client.Worker
	jobs    proto.SettledRange
}

func (x *transactor) begin() {
	if x.Calm {
		return
	}
	t := &openTransaction{number: len(x.requested), began: x.Clock.Elapsed, batches: map[*client.Batch]int64{}}
	x.requested = append(x.requested, false)
	x.write(t)
}

// write adds batches to the transaction. They count as rejected until its commit is requested.
func (x *transactor) write(t *openTransaction) {
	p := world.Pick(x.World, x.partitions...)
	if p.Topic.DeadLetters || p.tiered.doomed || p.tiered.plain {
		p = x.offsets
	}
	h := p.History
	b := x.NewBatch(h)
	b.Producer, b.Sequence, b.Rejected = x.reference.ProducerID, x.sequences[h], true
	b.Data.SetProducer(b.Producer, x.reference.ProducerEpoch, b.Sequence)

	x.sequences[h] += int32(b.Span)
	h.Skippable += b.Span
	reference := x.reference
	x.call(client.NativePartition(h), &proto.ProduceRequest{TopicID: h.Topic.ID, Partition: h.Number, LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: b.Data, Transaction: &reference}, func(m proto.Message) {
		t.batches[b], t.order = m.(*proto.ProduceResponse).BaseOffset, append(t.order, b)
		if x.Chance(3) {
			x.write(t)
		} else {
			x.stageOffset(t)
		}
	})
}

func (x *transactor) stageOffset(t *openTransaction) {
	h, reference := x.offsets.History, x.reference
	x.call(client.NativePartition(h), &proto.CommitOffsetRequest{Group: transactorGroup, Transaction: &reference,
		Items: []proto.CommitOffsetItem{{TopicID: h.Topic.ID, Partition: h.Number, OwnerEpoch: x.ownerEpoch,
			Offset: max(h.End, int64(x.offsets.start)), LastEpoch: -1, Metadata: strconv.Itoa(t.number)}}}, func(proto.Message) {
		end := func(proto.Message) { x.After(x.Between(0, transactionTimeout/2), func() { x.end(t) }) }
		if t.worker, t.jobs, x.worker = x.worker, x.jobs, nil; t.worker == nil {
			end(nil)
			return
		}
		g := t.worker.Group
		x.call(client.NativePartition(g.History), &proto.SettleRequest{Group: g.Topic.Group(),
			MemberID: t.worker.Member.Join.MemberID, TopicID: g.Topic.ID, Partition: g.Number,
			Ranges: []proto.SettledRange{t.jobs}, Transaction: &reference}, end)
	})
}

func (x *transactor) end(t *openTransaction) {
	commit := !x.Chance(3)
	if commit {
		x.requested[t.number] = true
		for _, b := range t.order {
			b.Rejected = false
		}
		for offset := t.jobs.BaseOffset; t.worker != nil && offset < t.jobs.NextOffset; offset++ {
			t.worker.Group.Job(offset).AckSent = true
		}
	}
	x.call(x.coordinator(), &proto.EndTransactionRequest{Transaction: x.reference, Commit: commit},
		func(m proto.Message) {
			if commit {
				x.recordCommit(t)
			} else {
				x.Count(eventTransactionAbort)
			}
			next := m.(*proto.EndTransactionResponse)
			x.adopt(next.ProducerID, next.ProducerEpoch)
			x.After(x.Between(0, 300e6), x.begin)
		})
}

func (x *transactor) recordCommit(t *openTransaction) {
	x.Count(eventTransactionCommit)
	x.committed, x.committedAt = t.number+1, t.began
	for _, b := range t.order {
		b.History.Position(b, t.batches[b])
		b.History.Skippable -= b.Span
	}
	if t.worker != nil {
		x.Count(eventJobInTransaction)
		t.worker.Group.Ended(&t.jobs)
	}
}

// missing describes the lack of a commit that began after a time. x may be nil.
func (x *transactor) missing(since int64) string {
	if x == nil || x.committedAt > since {
		return ""
	}
	return fmt.Sprintf("no transaction commits on %s; last error: %v", core.TransactionsTopic, x.lastError)
}
