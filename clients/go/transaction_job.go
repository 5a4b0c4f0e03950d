package pulsemq

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// errJobInTransaction rejects an outcome for a job that an open transaction has acknowledged.
var errJobInTransaction = fmt.Errorf("%w: an open transaction has acknowledged it", ErrSettled)

// errOtherClient rejects a job or consumer whose client may be connected to another cluster.
var errOtherClient = ErrInvalidRequest.Errorf("the consumer belongs to another client; start the transaction with that client")

// ackIn reserves the job for a transaction. Its lease is still renewed until the transaction ends.
func (m *QueueMessage) ackIn(tx *Tx) error {
	if m.consumer == nil {
		return ErrInvalidRequest.Errorf("the job has no lease; pass Ack a job from a QueueConsumer")
	}
	m.consumer.mu.Lock()
	defer m.consumer.mu.Unlock()
	switch {
	case m.tx == tx:
		return nil
	case m.tx != nil:
		return errJobInTransaction
	case m.settled:
		return fmt.Errorf("%w: %v", ErrSettled, m.final.outcome)
	}
	m.tx = tx
	tx.jobs = append(tx.jobs, m)
	if m.consumer.client != tx.client {
		return errOtherClient
	}
	return m.lost
}

// declineInTransaction makes the job's transaction abort, unless it has none or that is already committing. The caller
// must hold the consumer's lock.
func (m *QueueMessage) declineInTransaction() { m.declined = m.tx != nil && !m.sealed }

// sealJobs fails if one of the transaction's jobs was declined. Otherwise they can no longer be declined.
func (tx *Tx) sealJobs() error {
	for _, m := range tx.jobs {
		m.consumer.mu.Lock()
		declined := m.declined
		m.sealed = !declined
		m.consumer.mu.Unlock()
		if declined {
			return ErrInvalidTransactionState.Errorf("job %d@%d of topic %s was nacked, rejected or released after the transaction had acked it",
				m.Partition, m.Offset, m.Topic)
		}
	}
	return nil
}

// transactionEnded marks the job as acknowledged if err is nil. Otherwise the job is unsettled again,
// and an automatic ack becomes a nack. If the broker has already taken the job back, or has committed
// the transaction after all, it ignores that nack.
func (m *QueueMessage) transactionEnded(err error) {
	q := m.consumer
	q.mu.Lock()
	m.tx, m.declined, m.sealed = nil, false, false
	passed := m.passed
	if err != nil {
		m.unsent, m.holding = err, false
	} else {
		m.settled = true
		m.final = QueueOutcome{consumer: q, outcome: proto.SettlementAck, over: true}
		if tracer := q.client.config.tracer; tracer != nil {
			tracer.Settle(q.group, &m.Record, proto.SettlementAck.String())(nil)
		}
		q.pace.handled(m, time.Now())
		m.lease.drop(m)
	}
	q.mu.Unlock()
	if err != nil && passed {
		m.settleBy(proto.SettlementNack, 0, err.Error())
	}
}

// hold is a SETTLE request that asks a partition to hold jobs for a transaction.
type hold struct {
	key     partKey
	request proto.SettleRequest
}

// holdRequests returns the requests for a transaction's jobs.
func holdRequests(jobs []*QueueMessage, ref *proto.TransactionRef) (holds []*hold) {
	type leaseholder struct {
		key           partKey
		group, member string
	}
	latest := map[leaseholder]*hold{}
	slices.SortFunc(jobs, func(a, b *QueueMessage) int { return cmp.Compare(a.Offset, b.Offset) })
	for _, m := range jobs {
		m.consumer.mu.Lock()
		m.holding = true
		holder := leaseholder{partKey{m.Topic, m.Partition}, m.consumer.group, m.lease.member}
		topic := m.lease.topic(m)
		m.consumer.mu.Unlock()
		h := latest[holder]
		if h == nil || len(h.request.Ranges) == settleRangesMax {
			h = &hold{holder.key, proto.SettleRequest{Group: holder.group, MemberID: holder.member,
				TopicID: topic, Partition: m.Partition, Transaction: ref}}
			latest[holder], holds = h, append(holds, h)
		}
		h.add(m)
	}
	return holds
}

// add appends a job to the request, extending the last range if it can.
func (h *hold) add(m *QueueMessage) {
	ranges := h.request.Ranges
	if last := len(ranges) - 1; last >= 0 && ranges[last].NextOffset == m.Offset &&
		ranges[last].Attempt == uint32(m.Attempt) {
		ranges[last].NextOffset++
		return
	}
	h.request.Ranges = append(ranges, proto.SettledRange{BaseOffset: m.Offset,
		NextOffset: m.Offset + 1, Attempt: uint32(m.Attempt), Outcome: proto.SettlementAck})
}

// send fails unless the broker holds every job.
func (h *hold) send(ctx context.Context, c *Client) error {
	return c.txWrite(ctx, h.key, func(live *conn.Conn, _ *cluster.Topic) error {
		response, err := conn.Call[proto.SettleResponse](ctx, live, &h.request)
		if err != nil {
			return err
		}
		if len(response.Ranges) != len(h.request.Ranges) {
			return ErrInternal.Errorf("the broker returned %d results for %d ranges", len(response.Ranges),
				len(h.request.Ranges))
		}
		for i := range response.Ranges {
			if err := response.Ranges[i].Error.Err(); err != nil {
				return err
			}
		}
		return nil
	})
}
