package pulsemq

import (
	"context"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// QueueState is the state of a job in a queue group.
type QueueState = proto.QueueRecordState

// These are the job states.
const (
	QueueAvailable = proto.QueueRecordStateAvailable
	QueueLeased    = proto.QueueRecordStateLeased
	QueueDelayed   = proto.QueueRecordStateDelayed
	QueueDying     = proto.QueueRecordStateDying // being moved to the dead-letter topic
	// QueueDead means that the job was rejected or exhausted its attempts, and there is no
	// dead-letter topic.
	QueueDead = proto.QueueRecordStateDead
)

// QueueHold identifies what is holding back a queue group's deliveries.
type QueueHold = proto.QueueHold

// These are the reasons that deliveries are held back.
const (
	QueueHoldNone        = proto.QueueHoldNone
	QueueHoldPaused      = proto.QueueHoldPaused
	QueueHoldBreaker     = proto.QueueHoldBreaker     // the circuit breaker is open
	QueueHoldConcurrency = proto.QueueHoldConcurrency // max.in.flight
	QueueHoldRate        = proto.QueueHoldRate        // max.rate
	QueueHoldCoordinator = proto.QueueHoldCoordinator // the coordinator is new or unreachable
)

// QueuePartition describes a queue group's state in one partition. All counts are numbers of jobs.
type QueuePartition struct {
	Topic     string // empty if the topic's name could not be resolved
	TopicID   TopicID
	Partition uint32
	// LowOffset is the offset below which every job is finished. It does not advance past a dead
	// job.
	LowOffset     int64
	HighOffset    int64 // no job at or after this offset has been leased
	HighWatermark int64
	Available     uint64
	Leased        uint64
	Delayed       uint64
	Dying         uint64
	Dead          uint64
	Window        uint64 // jobs that count toward WindowMax: those in flight or about to be
	WindowMax     uint64 // at this number, no new job is leased
	Blockers      []QueueBlocker
	DeadPlaces    []QueuePlace // dead jobs that the group has moved past, oldest first
	Err           error
	Hold          QueueHold
	KeyWaiting    uint64 // jobs in the window that wait for their key's order or rate limit
	Ready         uint64 // all jobs that wait for a worker or their key
	Suspects      uint64 // jobs that may have crashed their workers; each worker runs one at a time
}

// QueuePlace is a range of dead jobs, [Base, Next). They do not block the queue, and can be read from
// their topic until retention deletes them there.
type QueuePlace struct {
	Base, Next int64
	Attempt    int
	Reason     string
}

// QueueBlocker describes one of the oldest unfinished jobs.
type QueueBlocker struct {
	Offset   int64
	Attempt  int
	State    QueueState
	MemberID string    // the worker that holds the lease, if any
	Until    time.Time // when the lease or retry delay ends; zero if there is neither
	Reason   string
}

// DescribeQueue returns a queue group's state in every partition that it has started consuming,
// sorted by topic and partition. Like [Admin.GroupOffsets], it never leaves a partition out.
func (a *Admin) DescribeQueue(ctx context.Context, group string) ([]QueuePartition, error) {
	return a.DescribeQueueIn(ctx, group, "")
}

// DescribeQueueIn is like [Admin.DescribeQueue] for one topic. Only that topic's partitions need to be
// available.
func (a *Admin) DescribeQueueIn(ctx context.Context, group, topic string) ([]QueuePartition, error) {
	s := survey[proto.QueuePartition]{admin: a, group: group,
		ask: func(ctx context.Context, node uint32, named []proto.TopicPartition) ([]proto.QueuePartition, *proto.Coverage, error) {
			response, err := askNode[proto.DescribeQueueResponse](ctx, a, node,
				&proto.DescribeQueueRequest{Group: group, All: named == nil, Items: named})
			if err != nil {
				return nil, nil, err
			}
			return response.Items, response.Coverage, nil
		},
		identify: func(r *proto.QueuePartition) (proto.TopicPartition, *proto.Error) {
			return proto.TopicPartition{TopicID: r.TopicID, Partition: r.Partition}, &r.Error
		}}
	results, err := s.run(ctx, topic)
	var all []QueuePartition
	for i := range results {
		all = append(all, queuePartition(&results[i], s.names))
	}
	return all, err
}

func queuePartition(r *proto.QueuePartition, names map[TopicID]string) QueuePartition {
	p := QueuePartition{
		Topic: names[r.TopicID], TopicID: r.TopicID, Partition: r.Partition, LowOffset: r.LowOffset,
		HighOffset: r.HighOffset, HighWatermark: r.HighWatermark,
		Available: r.Available, Leased: r.Leased, Delayed: r.Delayed, Dying: r.Dying, Dead: r.Dead,
		Window: r.WindowRecords, WindowMax: r.WindowRecordsMax,
		Err: r.Error.Err(), Hold: r.Hold, KeyWaiting: r.KeyWaiting, Ready: r.Ready, Suspects: r.Suspects,
	}
	for _, b := range r.Blockers {
		p.Blockers = append(p.Blockers, queueBlocker(&b))
	}
	for _, d := range r.DeadPlaces {
		p.DeadPlaces = append(p.DeadPlaces,
			QueuePlace{d.BaseOffset, d.NextOffset, int(d.Attempt), d.Reason})
	}
	return p
}

func queueBlocker(r *proto.QueueBlocker) QueueBlocker {
	return QueueBlocker{Offset: r.Offset, Attempt: int(r.Attempt), State: r.State,
		MemberID: r.MemberID, Reason: r.Reason, Until: optionalTime(r.UntilMs)}
}

// DiscardDead discards a partition's dead jobs in the offset range [base, next) and returns their
// number. Other jobs are not affected.
func (a *Admin) DiscardDead(ctx context.Context, group, topic string, partition uint32, base,
	next int64) (int, error) {
	return a.settleUnleased(ctx, group, topic, partition,
		proto.SettledRange{BaseOffset: base, NextOffset: next, Outcome: proto.SettlementDiscard})
}

// settleUnleased applies an outcome that needs no lease, and returns how many jobs it affected.
func (a *Admin) settleUnleased(ctx context.Context, group, topic string, partition uint32,
	r proto.SettledRange) (int, error) {
	if r.BaseOffset < 0 || r.NextOffset <= r.BaseOffset {
		return 0, ErrInvalidRequest.Errorf("the offset range [%d, %d) is empty", r.BaseOffset,
			r.NextOffset)
	}
	settled := 0 // an attempt can fail after it has settled some jobs
	err := a.withLeader(ctx, topic, partition, func(live *conn.Conn, t *cluster.Topic) error {
		response, err := conn.Call[proto.SettleResponse](ctx, live,
			&proto.SettleRequest{Group: group, TopicID: t.ID, Partition: partition, Ranges: []proto.SettledRange{r}})
		if err != nil {
			return err
		}
		if len(response.Ranges) != 1 {
			return fmt.Errorf("pulsemq: %w",
				ErrInternal.Errorf("the broker returned %d results for 1 range", len(response.Ranges)))
		}
		settled += int(response.Ranges[0].Settled)
		return response.Ranges[0].Error.Err()
	})
	return settled, err
}
