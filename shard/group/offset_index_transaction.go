package group

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
)

// A partition can go offline before a refresh has read the result of a transaction. The index therefore also
// asks the transaction's coordinator. It doesn't wait for an outage, because outcomes are soon forgotten.

const (
	outcomePollInterval = 200 * time.Millisecond
	outcomesPerRPCMax   = 1024
)

// outcomePoll asks for the outcomes of an index's staged entries.
type outcomePoll struct {
	index *offsetIndex
	timer port.Timer
	rpcs  []*outcomeRPC // at most one for each transaction coordinator
}

type outcomeRPC struct {
	port.RPC
	poll        *outcomePoll
	coordinator core.PartitionID
	queries     []mail.Join
}

func (n *indexEntry) report() progress.StagedReport {
	return progress.ParseStagedReport([]byte(n.metadata))
}

// recordStaged records an offset that the partition has staged.
func (q *offsetRPC) recordStaged(x *offsetIndex) {
	if q.report == "" || !x.on() || !x.group.coordinator.needsCopy(q.offset) {
		q.record(entryListed)
		return
	}
	n := entryFor(q.offset, entryStaged, q.epoch)
	n.metadata = q.report
	x.record(partitionOf(q.offset).ID, n)
	x.scheduleRefresh(refreshDelay)
	x.scheduleOutcomePoll()
}

func (x *offsetIndex) scheduleOutcomePoll() {
	if m, p := x.group.coordinator.shard(), &x.outcomes; !p.timer.Armed {
		p.index = x
		m.Wheel.Arm(&p.timer, p, m.Now+int64(outcomePollInterval))
	}
}

func (x *offsetIndex) stopOutcomePoll() {
	x.group.coordinator.shard().Wheel.Disarm(&x.outcomes.timer)
	for _, q := range x.outcomes.rpcs {
		q.Cancel()
	}
	x.outcomes.rpcs = nil
}

// Expire sends the queries, except to coordinators that have yet to respond.
func (p *outcomePoll) Expire() {
	x, m := p.index, p.index.group.coordinator.shard()
	topic := m.FindTopic(core.TransactionsTopic)
	if m.Stopping || topic == nil { // if this node's metadata is behind, the next refresh restarts the poll
		return
	}
	var queries [core.TransactionsPartitions][]mail.Join
	for _, id := range x.sortedIDs() {
		if n := x.entries[id]; n.state == entryStaged {
			x.scheduleOutcomePoll()
			intent := n.report().Intent
			if i := uint(intent.Producer.ID.Coordinator()); i < uint(len(queries)) && len(queries[i]) < outcomesPerRPCMax {
				queries[i] = append(queries[i], mail.OutcomeQuery(id, intent))
			}
		}
	}
	for i := range queries {
		if len(queries[i]) > 0 {
			p.send(topic.Partitions[i].ID, queries[i])
		}
	}
}

func (p *outcomePoll) send(to core.PartitionID, queries []mail.Join) {
	m := p.index.group.coordinator.shard()
	// Queries wait for as long as their coordinator is offline, so they must leave room for refreshes.
	if m.PendingRPCs() >= offsetRPCsMax/2 || slices.ContainsFunc(p.rpcs, func(q *outcomeRPC) bool { return q.coordinator == to }) {
		return
	}
	var body []byte
	for i := range queries {
		body = queries[i].Append(body)
	}
	q := &outcomeRPC{poll: p, coordinator: to, queries: queries}
	p.rpcs = append(p.rpcs, q)
	m.SendRPC(&q.RPC, q, &mail.Message{Kind: mail.MessageJoinTransaction, Partition: to, Body: body})
}

// OnResponse applies the outcomes.
func (q *outcomeRPC) OnResponse(response *mail.Message) {
	p := q.poll
	p.rpcs = slices.DeleteFunc(p.rpcs, func(other *outcomeRPC) bool { return other == q })
	if response.Code != proto.CodeNone || len(response.Body) != len(q.queries) {
		return
	}
	for i := range q.queries {
		p.index.applyOutcome(&q.queries[i], mail.JoinResult(response.Body[i]))
	}
}

// applyOutcome replaces a staged entry with the resulting offset, or only lists it if that is uncertain.
func (x *offsetIndex) applyOutcome(query *mail.Join, result mail.JoinResult) {
	n := x.entry(query.Partition)
	if result == mail.JoinGranted || n == nil || n.state != entryStaged || n.report().Intent != query.Intent {
		return
	}
	var encoded []byte
	switch result {
	case mail.JoinCommitted:
		encoded = n.report().IfCommitted
	case mail.JoinAborted:
		encoded = n.report().IfAborted
	}
	next := *n
	next.indexedOffset = indexedOffset{state: entryListed}
	if offset, lastEpoch, metadata, code := progress.ParseOffset(encoded); code == proto.CodeNone {
		next.indexedOffset = indexedOffset{state: entryDecided, offset: offset, lastEpoch: lastEpoch, metadata: metadata}
	}
	x.put(query.Partition, next) // the entry shrinks, so it fits
	n.changedAt = next.changedAt // an outcome doesn't invalidate the response for the next transaction
}
