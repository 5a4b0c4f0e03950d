package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// A job that was handed off may be settled elsewhere. Its consumer asks the broker about it after
	// handOffCheckFirst, then every handOffCheckInterval, and when the lease should have ended.
	handOffCheckFirst    = time.Second
	handOffCheckInterval = 5 * time.Second

	handOffChecksMax = 32 // requests in flight
)

// Receipt identifies one delivery of a job, so that another client can settle it.
type Receipt struct {
	Group     string
	MemberID  string
	Topic     string
	TopicID   TopicID
	Partition uint32
	Offset    int64
	Attempt   int
	// Token distinguishes this delivery from later ones with the same attempt, which follow a release.
	Token uint64
}

// Receipt returns the receipt for this delivery. See [QueueMessage.HandOff].
func (m *QueueMessage) Receipt() Receipt {
	m.consumer.mu.Lock()
	defer m.consumer.mu.Unlock()
	return m.receipt()
}

func (m *QueueMessage) receipt() Receipt {
	return Receipt{m.consumer.group, m.lease.member, m.Topic, m.lease.topic(m), m.Partition, m.Offset,
		m.Attempt, m.fencingToken()}
}

// fencingToken returns the delivery's token, and assigns it on first use. The caller must hold the lock.
func (m *QueueMessage) fencingToken() uint64 {
	if m.token == 0 {
		m.consumer.tokens++
		m.token = m.consumer.tokens
	}
	return m.token
}

// HandOff is for gateways that pass jobs on to workers, as the HTTP API does. It is like
// [QueueMessage.Extend], but the consumer no longer renews the lease. You can then settle the message as
// usual, or let any client pass its [Receipt] to [Admin.Settle]. Wait for the result before you pass the
// job on: only then are the receipts of its earlier deliveries rejected.
//
// From feature level 9 on, the broker stores the lease, so it lasts even if the consumer closes or the
// broker restarts. Don't ack such a job in a transaction. Within a few seconds after the lease has expired
// or was settled elsewhere, [QueueOnError] reports [ErrLeaseLost].
func (m *QueueMessage) HandOff(d time.Duration) *QueueOutcome {
	q := m.consumer
	q.mu.Lock()
	m.fencingToken()
	if m.handedOff, m.extendAt = true, time.Now().Add(handOffCheckFirst); !q.handsOff {
		q.handsOff = true
		go q.watchHandedOff()
	}
	q.mu.Unlock()
	return m.Extend(d)
}

// resumeDelay returns the duration with which to restore a lease after a reconnect. A lease that the consumer no
// longer renews keeps its end. Otherwise, repeated reconnects would keep a hung job forever.
func (m *QueueMessage) resumeDelay() uint32 {
	if !m.handedOff && !m.lastLease {
		return 0
	}
	return millis(min(max(time.Until(m.until), leaseTimeoutMin), leaseTimeoutMax))
}

// watchHandedOff drops the handed-off messages whose leases have ended.
func (q *QueueConsumer) watchHandedOff() {
	for sleep(q.ctx, handOffCheckFirst) {
		for messages := range slices.Chunk(q.dueForCheck(time.Now()), handOffChecksMax) {
			var checks sync.WaitGroup
			for _, m := range messages {
				checks.Go(m.checkLease)
			}
			checks.Wait()
		}
	}
}

func (q *QueueConsumer) dueForCheck(now time.Time) (due []*QueueMessage) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for l := range q.all {
		for m := range l.held {
			if m.handedOff && (now.After(m.extendAt) || now.After(m.until)) {
				m.extendAt, due = now.Add(handOffCheckInterval), append(due, m)
			}
		}
	}
	return due
}

// checkLease asks the broker about a handed-off message. If the broker can't say, the lease is assumed
// to last until its last known deadline.
func (m *QueueMessage) checkLease() {
	q := m.consumer
	ctx, cancel := context.WithTimeout(q.ctx, handOffCheckInterval)
	defer cancel()
	q.mu.Lock()
	r, lease := m.receipt(), m.lease
	q.mu.Unlock()
	until, err := q.client.Admin().leaseEnd(ctx, &r)
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case m.settled || m.adrift || m.lease != lease: // the response is out of date
	case err == nil && m.lost == nil:
		m.until = until
	case m.lost != nil || errors.Is(err, ErrLeaseLost) || time.Now().After(m.until):
		m.lose(errLeaseEnded)
		lease.drop(m)
		lease.idle()
	}
}

var errLeaseEnded = ErrLeaseLost.Errorf("the lease has expired, or the job is already settled")

// leaseEnd returns a lease's deadline, or ErrLeaseLost if the lease has ended.
func (a *Admin) leaseEnd(ctx context.Context, r *Receipt) (time.Time, error) {
	response, err := a.findJobStep(ctx, r.Topic,
		&proto.FindJobRequest{Group: r.Group, Partition: r.Partition, Offset: r.Offset, LeaseOnly: true})
	if err != nil {
		return time.Time{}, err
	}
	if response.Job.MemberID != r.MemberID {
		return time.Time{}, errLeaseEnded
	}
	return time.UnixMilli(response.Job.UntilMs), nil
}

// ReceiptOutcome is the outcome of a job that was handed off.
type ReceiptOutcome struct {
	Receipt
	Outcome proto.Settlement // ack, nack, reject, release or extend
	Delay   time.Duration    // for nack, release and extend, as in the methods of QueueMessage
	Reason  string           // for nack and reject
}

// Settle settles jobs by their receipts, and returns an error or nil for each. An outcome that is late
// still counts unless the job has been leased again, but an expired lease cannot be extended.
func (a *Admin) Settle(ctx context.Context, outcomes []ReceiptOutcome) []error {
	type destination struct {
		group, member string
		proto.TopicPartition
	}
	errs, batches := make([]error, len(outcomes)), map[destination][]int{}
	for i, o := range outcomes {
		to := destination{o.Group, o.MemberID, proto.TopicPartition{TopicID: o.TopicID, Partition: o.Partition}}
		if errs[i] = delayFault(o.Outcome, o.Delay); errs[i] == nil {
			batches[to] = append(batches[to], i)
		}
	}
	var requests sync.WaitGroup
	for _, batch := range batches {
		requests.Go(func() {
			batch = slices.DeleteFunc(batch, func(i int) bool {
				if outcomes[i].Outcome == proto.SettlementExtend {
					_, errs[i] = a.leaseEnd(ctx, &outcomes[i].Receipt)
				}
				return errs[i] != nil
			})
			slices.SortStableFunc(batch, func(i, j int) int {
				return cmp.Compare(outcomes[i].Offset, outcomes[j].Offset)
			})
			for len(batch) > 0 {
				batch = a.settleReceipts(ctx, outcomes, batch, errs)
			}
		})
	}
	requests.Wait()
	return errs
}

// settleReceipts sends one SETTLE for the leading outcomes of a batch, and returns the rest. A request
// cannot name an offset twice.
func (a *Admin) settleReceipts(ctx context.Context, outcomes []ReceiptOutcome, batch []int,
	errs []error) (rest []int) {
	first := &outcomes[batch[0]]
	request := &proto.SettleRequest{Group: first.Group, MemberID: first.MemberID, TopicID: first.TopicID,
		Partition: first.Partition}
	for n, i := range batch {
		o := &outcomes[i]
		if n == settleRangesMax || n > 0 && o.Offset == request.Ranges[n-1].BaseOffset {
			break
		}
		request.Ranges = append(request.Ranges, proto.SettledRange{BaseOffset: o.Offset,
			NextOffset: o.Offset + 1, Attempt: uint32(o.Attempt), Outcome: o.Outcome,
			DelayMs: millis(o.Delay), Reason: cut(o.Reason, settleReasonBytesMax), FencingToken: o.Token})
	}
	response, err := askPartition[proto.SettleResponse](ctx, a, first.Topic, first.Partition,
		func(*cluster.Topic) proto.Message { return request })
	if err == nil && len(response.Ranges) != len(request.Ranges) {
		err = ErrInternal.Errorf("the broker returned %d results for %d ranges", len(response.Ranges),
			len(request.Ranges))
	}
	for n, i := range batch[:len(request.Ranges)] {
		if errs[i] = err; err == nil {
			errs[i] = response.Ranges[n].Error.Err()
		}
	}
	return batch[len(request.Ranges):]
}
