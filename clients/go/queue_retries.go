package pulsemq

import (
	"context"
	"iter"
	"slices"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// retryingPageMax is the most retrying jobs that a broker lists at once.
const retryingPageMax = 100

// RetryingJob is a job that is waiting for its retry delay or snooze to end. Reason is its last
// error, and Until is when it is due.
type RetryingJob struct {
	Topic     string
	Partition uint32
	QueueBlocker
}

// RetryingJobs lists a queue group's retrying jobs by topic, partition and offset. The iteration
// ends after an error. A 0.2 broker lists only the oldest few jobs of each partition.
func (a *Admin) RetryingJobs(ctx context.Context, group string) iter.Seq2[RetryingJob, error] {
	return func(yield func(RetryingJob, error) bool) {
		partitions, err := a.DescribeQueue(ctx, group)
		if err != nil {
			yield(RetryingJob{}, err)
			return
		}
		for _, p := range partitions {
			for from := int64(0); p.Topic != "" && p.Delayed > 0; {
				page, err := a.retryingPage(ctx, group, &p, from)
				if err != nil {
					yield(RetryingJob{}, err)
					return
				}
				for _, job := range page {
					if !yield(RetryingJob{p.Topic, p.Partition, queueBlocker(&job)}, nil) {
						return
					}
					from = job.Offset + 1
				}
				if len(page) < retryingPageMax {
					break
				}
			}
		}
	}
}

func (a *Admin) retryingPage(ctx context.Context, group string, p *QueuePartition,
	from int64) (page []proto.QueueBlocker, err error) {
	err = a.withLeader(ctx, p.Topic, p.Partition, func(live *conn.Conn, t *cluster.Topic) error {
		response, err := conn.Call[proto.DescribeQueueResponse](ctx, live, &proto.DescribeQueueRequest{
			Group: group, RetryingFrom: from, RetryingMax: retryingPageMax,
			Items: []proto.TopicPartition{{TopicID: t.ID, Partition: p.Partition}}})
		if err != nil {
			return err
		}
		if len(response.Items) != 1 {
			return ErrInternal.Errorf("the broker returned %d results for 1 partition", len(response.Items))
		}
		item := &response.Items[0]
		if page = item.Retrying; len(page) > 0 {
			return nil
		}
		page = slices.DeleteFunc(item.Blockers, func(b proto.QueueBlocker) bool {
			return b.State != QueueDelayed || b.Offset < from
		})
		return item.Error.Err()
	})
	return page, err
}

// RetryNow ends the delay of a partition's retrying jobs in the offset range [base, next), and
// returns their number. Other jobs are not affected.
func (a *Admin) RetryNow(ctx context.Context, group, topic string, partition uint32, base,
	next int64) (int, error) {
	return a.settleUnleased(ctx, group, topic, partition,
		proto.SettledRange{BaseOffset: base, NextOffset: next, Outcome: proto.SettlementRetry})
}

// CancelRetries is like [Admin.RetryNow], but dead-letters the jobs instead of running them again.
func (a *Admin) CancelRetries(ctx context.Context, group, topic string, partition uint32, base,
	next int64) (int, error) {
	return a.settleUnleased(ctx, group, topic, partition,
		proto.SettledRange{BaseOffset: base, NextOffset: next, Outcome: proto.SettlementReject,
			Reason: "an operator canceled the retry"})
}

// RequeueDead runs a partition's dead jobs in the offset range [base, next) again, with all of their
// attempts, and returns their number. Jobs that failed below feature level 9 can only be discarded.
func (a *Admin) RequeueDead(ctx context.Context, group, topic string, partition uint32, base,
	next int64) (int, error) {
	return a.settleUnleased(ctx, group, topic, partition,
		proto.SettledRange{BaseOffset: base, NextOffset: next, Outcome: proto.SettlementRequeue})
}
