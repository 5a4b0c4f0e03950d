package memory

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// load makes one use of memory grow. It has a topic with its name, unless partitions is 0. The sizes that
// the loads pass to scenario.times are the measured heap for one item.
type load struct {
	name       string
	run        func(s *scenario, topic string) (accepted, rejected int, err error)
	fills      bool // it exhausts the memory for state
	partitions uint32
	config     map[string]string
}

// wide is the number of partitions that a producer, transaction or group uses.
const wide = 200

var loads = slices.Concat(stateLoads, waiting, traffic)

var stateLoads = []load{
	{"partitions", (*scenario).partitions, true, 0, nil},
	{"deleted-topics", (*scenario).deletedTopics, false, 0, nil},
	{"producers", (*scenario).producers, true, wide, nil},
	{"finished-transactions", (*scenario).finishedTransactions, true, wide, nil},
	{"open-transactions", (*scenario).openTransactions, true, wide, nil},
	{"transactional-ids", (*scenario).transactionalIDs, true, 0, nil},
	{"groups", (*scenario).groups, true, 4, nil},
	{"members", (*scenario).members, true, 4, nil},
	{"offsets", (*scenario).offsets, true, wide, nil},
	{"subscriptions", (*scenario).subscriptions, true, wide, nil},
	{"message-ids", (*scenario).messageIDs, true, 16, map[string]string{"dedup.window.ms": "1h"}},
	{"windows", (*scenario).windows, true, queuePartitions, map[string]string{"queue.window.max": strconv.Itoa(jobs)}},
	{"compaction", (*scenario).compaction, false, 1, map[string]string{"cleanup.policy": "compact", "segment.bytes": "16MiB"}},
	{"delayed-messages", (*scenario).delayedMessages, false, 16, map[string]string{"max.message.bytes": "5MiB"}},
	{"small-batches", (*scenario).smallBatches, false, wide, nil},
	{"listings", (*scenario).listings, false, 1000, nil},
}

// waiting takes memory from the pool, and still has it when the load returns.
var waiting = []load{
	{"small-requests", (*scenario).smallRequests, false, 1, nil},
	{"empty-subscriptions", (*scenario).emptySubscriptions, false, 0, nil},
}

// traffic fills the arenas, the memory for tiered storage, and the budget for unread responses.
var traffic = []load{
	{"batches", (*scenario).batches, false, 2, map[string]string{"segment.bytes": "16MiB", "retention.bytes": "256MiB"}},
	{"tiering", (*scenario).batches, false, 2, map[string]string{"segment.bytes": "16MiB", "retention.bytes": "256MiB",
		"remote.storage.enable": "true", "local.retention.bytes": "16MiB"}},
}

// partitions creates topics of 1,000 partitions, and writes to the first two. More would take too much disk.
func (s *scenario) partitions(string) (int, int, error) {
	const each = 1000
	return s.attempt(s.times(s.plan.State, each*3300), 2, func(c *client, i int) error {
		name := fmt.Sprint("wide-", i)
		err := c.Call(s.ctx, &proto.CreateTopicRequest{Name: name, Partitions: each, TimeoutMs: 100_000}, new(proto.CreateTopicResponse))
		if err == nil && i < 2 {
			err = s.produceToAll(c, nil, name, each, batchOf(1, false, tiny))
		}
		return err
	})
}

// deletedTopics creates topics, writes to them and deletes them. All their partitions would not fit at once.
func (s *scenario) deletedTopics(prefix string) (int, int, error) {
	const each = 20
	batch := batchOf(1, false, tiny)
	return s.attempt(s.times(s.plan.State, each*4700), 50, func(c *client, i int) error {
		name := fmt.Sprint(prefix, "-", i)
		err := c.Call(s.ctx, &proto.CreateTopicRequest{Name: name, Partitions: each, TimeoutMs: 100_000}, new(proto.CreateTopicResponse))
		if err != nil {
			time.Sleep(200 * time.Millisecond) // while the broker removes files
			return err
		}
		return cmp.Or(s.produceToAll(c, nil, name, each, batch),
			c.Call(s.ctx, &proto.DeleteTopicRequest{Name: name, TimeoutMs: 100_000}, new(proto.DeleteTopicResponse)))
	})
}

func (s *scenario) producers(topic string) (int, int, error) {
	return s.attempt(s.times(s.plan.State, wide*330), 32, func(c *client, i int) error {
		return s.produceToAll(c, nil, topic, wide, batchFrom(int64(1_000_000+i), 0, false))
	})
}

func (s *scenario) finishedTransactions(topic string) (int, int, error) {
	return s.transactions(topic, s.times(s.plan.State, wide*330), wide, true)
}

func (s *scenario) openTransactions(topic string) (int, int, error) {
	return s.transactions(topic, s.times(s.plan.State, wide*1500), wide, false)
}

func (s *scenario) transactionalIDs(prefix string) (int, int, error) {
	return s.transactions(prefix, s.times(s.plan.TransactionalIDs, 1200), 0, false)
}

// transactions writes to some partitions under a new transactional ID each time. If end is set, it commits
// three quarters of the transactions whose writes succeed, and aborts the others.
func (s *scenario) transactions(topic string, n, partitions int, end bool) (int, int, error) {
	if err := s.findCoordinator(1); err != nil {
		return 0, 0, err
	}
	all := firstPartitions(partitions)
	return s.attempt(n, 16, func(c *client, i int) error {
		id := fmt.Sprint(topic, "-", i)
		var p *kmsg.InitProducerIDResponse
		err := s.confirmed(func() (err error) {
			p, err = ask[*kmsg.InitProducerIDResponse](s, c,
				&kmsg.InitProducerIDRequest{Version: 1, TransactionalID: &id, TransactionTimeoutMillis: 3_600_000})
			return cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		})
		if err != nil || partitions == 0 {
			return err
		}
		err = s.confirmed(func() error {
			added, err := ask[*kmsg.AddPartitionsToTxnResponse](s, c, &kmsg.AddPartitionsToTxnRequest{Version: 2, TransactionalID: id,
				ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
				Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: all}}})
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(added.Topics[0].Partitions[0].ErrorCode)
		})
		if err != nil {
			return err
		}
		written := s.produceToAll(c, &id, topic, partitions, batchFrom(p.ProducerID, p.ProducerEpoch, true))
		if !end {
			return written
		}
		err = s.confirmed(func() error {
			ended, err := ask[*kmsg.EndTxnResponse](s, c, &kmsg.EndTxnRequest{Version: 2, TransactionalID: id,
				ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Commit: written == nil && i%4 > 0})
			return cmp.Or(err, kerr.ErrorForCode(ended.ErrorCode))
		})
		return cmp.Or(err, written)
	})
}

func (s *scenario) join(c *client, group, member string, kind proto.GroupKind, topic string) (epoch int64, err error) {
	var r proto.JoinGroupResponse
	err = c.Call(s.ctx, &proto.JoinGroupRequest{Group: group, Kind: kind, MemberID: member, Topics: []string{topic},
		SessionTimeoutMs: 1_800_000, RebalanceTimeoutMs: 1_800_000}, &r)
	return r.MemberEpoch, err
}

func (s *scenario) groups(topic string) (int, int, error) {
	if err := s.findCoordinator(0); err != nil {
		return 0, 0, err
	}
	return s.attempt(s.times(s.plan.State, 3000), 64, func(c *client, i int) error {
		_, err := s.join(c, fmt.Sprint(topic, "-", i), "m", proto.GroupKindStream, topic)
		return err
	})
}

// members adds consumers to existing groups, which a broker admits for longer than new groups.
func (s *scenario) members(topic string) (int, int, error) {
	if err := s.findCoordinator(0); err != nil {
		return 0, 0, err
	}
	n := s.times(s.plan.State, 2000)
	return s.attempt(n, 16, func(c *client, i int) error {
		_, err := s.join(c, fmt.Sprint(topic, "-", i%(n/500)), fmt.Sprint("m", i), proto.GroupKindStream, topic)
		return err
	})
}

func (s *scenario) offsets(topic string) (int, int, error) {
	if err := s.findCoordinator(0); err != nil {
		return 0, 0, err
	}
	in := kmsg.OffsetCommitRequestTopic{Topic: topic}
	for p := range int32(wide) {
		in.Partitions = append(in.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, LeaderEpoch: -1})
	}
	return s.attempt(s.times(s.plan.State, wide*400), 8, func(c *client, i int) error {
		r, err := ask[*kmsg.OffsetCommitResponse](s, c, &kmsg.OffsetCommitRequest{Version: 7, Group: fmt.Sprint("reader-", i),
			Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{in}})
		for p := 0; err == nil && p < wide; p++ {
			err = kerr.ErrorForCode(r.Topics[0].Partitions[p].ErrorCode)
		}
		return err
	})
}

// subscriptions subscribes to all partitions of a topic, 50 times on each connection.
func (s *scenario) subscriptions(topic string) (int, int, error) {
	const each = 50
	var request proto.SubscribeRequest
	for p := range uint32(wide) {
		request.Add = append(request.Add, proto.SubscribePartition{TopicID: s.topics[topic], Partition: p,
			LeaderEpoch: -1, LastEpoch: -1})
	}
	return s.attempt(s.times(s.plan.State, each*wide*300), 4, func(to *client, _ int) error {
		c, err := s.dial(to.node)
		var rejected error
		for i := 0; err == nil && i < each; i++ {
			var r proto.SubscribeResponse
			err = c.subscribe(&request, &r)
			for k := range r.Errors {
				if e := &r.Errors[k].Error; !s.misdirected(e) {
					rejected = e
				}
			}
		}
		return cmp.Or(err, rejected)
	})
}

// emptySubscriptions opens subscriptions without partitions, which are not state.
func (s *scenario) emptySubscriptions(string) (int, int, error) {
	const each = 64
	n := min(s.times(s.plan.Budgets[memory.Subscriptions].Max, each<<10), s.plan.Connections/5)
	return s.attempt(n, 4, func(to *client, _ int) error {
		c, err := s.dial(to.node)
		for i := 0; err == nil && i < each; i++ {
			err = c.subscribe(new(proto.SubscribeRequest), new(proto.SubscribeResponse))
		}
		return err
	})
}

// smallBatches fills the journal and the segments with frames, each of which the restart has to list.
func (s *scenario) smallBatches(topic string) (int, int, error) {
	batch := batchOf(1, false, tiny)
	return s.attempt(s.times(s.plan.Recovery, wide*384), 8, func(c *client, _ int) error {
		return s.produceToAll(c, nil, topic, wide, batch)
	})
}

// produce sends a batch on the client port. A new connection's window allows one of 16 KiB.
func (s *scenario) produce(c *client, topic string, partition int, batch proto.Batch) error {
	return c.Call(s.ctx, &proto.ProduceRequest{TopicID: s.topics[topic], Partition: uint32(partition), LeaderEpoch: -1,
		Acks: proto.AcksDurable, TimeoutMs: 100_000, Batch: batch}, new(proto.ProduceResponse))
}

func (s *scenario) messageIDs(topic string) (int, int, error) {
	const each = 400
	return s.attempt(s.times(s.plan.State, each*80), 16, func(c *client, i int) error {
		var a proto.Attributes
		var headers []proto.Header
		return s.produce(c, topic, i%16, batchOf(each, true, func(k int) proto.Record {
			a.ID = strconv.AppendInt(a.ID[:0], int64(i*each+k), 36)
			headers = a.AppendHeaders(headers[:0], nil)
			return proto.Record{Headers: headers}
		}))
	})
}

const (
	// jobs is the length of each partition of the queue, and the most that a window can have in flight.
	jobs = 100_000
	// queuePartitions is enough that memory runs out before the space in the partitions' state files.
	queuePartitions = 8
)

// windows starts queue groups that lease all jobs of a partition and finish none. A group that does not get
// them all counts as rejected.
func (s *scenario) windows(topic string) (int, int, error) {
	_, _, err := s.attempt(jobs/1000, 1, func(c *client, _ int) error {
		return s.produceToAll(c, nil, topic, queuePartitions, batchOf(1000, false, tiny))
	})
	if err = cmp.Or(err, s.findCoordinator(0)); err != nil {
		return 0, 0, err
	}
	groups := s.times(s.plan.State, jobs*55)
	return s.attempt(groups, groups, func(c *client, i int) error {
		group := fmt.Sprint("workers-", i)
		epoch, err := s.join(c, group, "m", proto.GroupKindQueue, topic)
		if err != nil {
			return err
		}
		c.Append(c.NextID(), &proto.LeaseRequest{Group: group, MemberID: "m", CreditRecords: jobs, AckTimeoutMs: 3_600_000,
			Add: []proto.LeasePartition{{TopicID: s.topics[topic], Partition: uint32(i % queuePartitions),
				LeaderEpoch: -1, OwnerEpoch: epoch}}})
		leased := 0
		for err = c.Flush(); err == nil && leased < jobs; {
			f, ok, next := c.Next()
			var push proto.LeasedPush
			if err = next; !ok && err == nil {
				err = cmp.Or(c.SetReadDeadline(time.Now().Add(5*time.Second)), c.Fill())
			} else if f.Command == proto.CommandLeased && push.Decode(f.Payload) == nil {
				for _, r := range push.Leases {
					leased += int(r.NextOffset - r.BaseOffset)
				}
			}
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return cmp.Or(c.SetReadDeadline(time.Time{}), error(proto.CodeOverloaded))
		}
		return err
	})
}

// compaction writes distinct keys. It continues until a pass has run, which needs three segments of accepted batches.
func (s *scenario) compaction(topic string) (accepted, rejected int, err error) {
	const each = 20_000
	padding := make([]byte, 32) // so that a few segments end
	write := func(c *client, i int) error {
		return s.produceToAll(c, nil, topic, 1, batchOf(each, false, func(k int) proto.Record {
			return proto.Record{Key: strconv.AppendInt(nil, int64(i*each+k), 36), Value: padding}
		}))
	}
	n := s.times(s.plan.Budgets[memory.Compaction].Max, each*48)
	accepted, rejected, err = s.attempt(n, 2, write)
	for passes := 0.0; err == nil && passes == 0; time.Sleep(time.Second) {
		if _, _, err = s.attempt(2, 1, func(c *client, _ int) error { n++; return write(c, n) }); err == nil {
			passes, err = s.nodes[0].Metric("pulsemq_compactions_total")
		}
	}
	return accepted, rejected, err
}

// delayedMessages schedules large messages for many partitions and the same time, and waits for their delivery.
func (s *scenario) delayedMessages(topic string) (accepted, rejected int, err error) {
	value, due := make([]byte, 4<<20), time.Now().Add(10*time.Second)
	producer, err := s.nodes[0].Connect().NewProducer()
	if err != nil {
		return 0, 0, err
	}
	ctx, cancel := context.WithDeadline(s.ctx, due)
	defer cancel()
	n := s.times(s.plan.Budgets[memory.DelayedMessages].Max, len(value))
	for ; accepted < n; accepted++ {
		_, err := producer.Send(ctx, &pulsemq.Message{Topic: topic, Key: fmt.Append(nil, accepted), Value: value, DeliverAt: due})
		if isAny(err, proto.CodeOverloaded, context.DeadlineExceeded) {
			break
		} else if err != nil {
			return 0, 0, err
		}
	}
	return accepted, n - accepted, process.Poll(s.ctx, 5*time.Minute, func() error {
		delivered := 0.0
		for _, node := range s.nodes {
			count, _ := node.Metric("pulsemq_scheduled_delivered_total")
			delivered += count
		}
		return process.Want(int(delivered) >= accepted || s.alive() != nil, "%.0f of %d messages were delivered", delivered, accepted)
	})
}

// smallRequests leaves 32 fetches waiting on each of many connections.
func (s *scenario) smallRequests(topic string) (int, int, error) {
	const each = 32
	return s.attempt(min(s.times(s.plan.Budgets[memory.SmallRequests].Max, each*512), s.plan.Connections/2), 8, func(to *client, _ int) error {
		c, err := s.dial(to.node)
		if err != nil {
			return err
		}
		for range each {
			c.Append(c.NextID(), &proto.FetchRequest{TopicID: s.topics[topic], LeaderEpoch: -1, LastEpoch: -1,
				MinBytes: 1, MaxWaitMs: 60_000})
		}
		return c.Flush()
	})
}

// listings creates many partitions and groups, and then lists them from many connections to each port at once.
// The connections to the client port never read a response. A connection that the broker closes for lack of
// memory counts as rejected.
func (s *scenario) listings(topic string) (int, int, error) {
	half := *s
	half.factor, half.plan = 1, &core.MemoryPlan{State: s.plan.State / 2}
	_, _, err := s.attempt(half.plan.State/(1000*3300), 1, func(c *client, i int) error {
		return c.Call(s.ctx, &proto.CreateTopicRequest{Name: fmt.Sprint(topic, "-", i), Partitions: 1000, TimeoutMs: 100_000},
			new(proto.CreateTopicResponse))
	})
	if err == nil {
		_, _, err = half.groups("absent")
	}
	if err != nil {
		return 0, 0, err
	}
	native := []proto.Message{&proto.MetadataRequest{}, &proto.ListGroupsRequest{}, &proto.DescribeTopicRequest{Name: topic}}
	n := 32 * s.factor // most responses need 1/32 of the memory for state
	return s.attempt(n, n, func(c *client, i int) (err error) {
		switch i % 4 {
		case 0:
			_, err = ask[*kmsg.MetadataResponse](s, c, &kmsg.MetadataRequest{Version: 4})
		case 1:
			_, err = ask[*kmsg.ListGroupsResponse](s, c, &kmsg.ListGroupsRequest{})
		case 2:
			r, err := process.Request(s.ctx, s.nodes[c.node].API().Base, "GET /api/v1/"+[]string{"topics", "groups"}[i/4%2], nil)
			if err != nil {
				return closedAsOverloaded(err)
			} else if r.Code == http.StatusServiceUnavailable || r.Code == http.StatusGatewayTimeout {
				return proto.CodeOverloaded
			} else if r.Code != http.StatusOK {
				return fmt.Errorf("the HTTP API returned %v", r)
			}
		default:
			for range 1000 {
				c.Append(c.NextID(), native[i/4%len(native)])
			}
			err = c.Flush()
		}
		if err != nil {
			c.kafka = nil
		}
		return closedAsOverloaded(err)
	})
}

func closedAsOverloaded(err error) error {
	// net/http replaces an EOF that arrives before the request is sent with this error, which it doesn't export.
	if err != nil && strings.HasSuffix(err.Error(), "http: server closed idle connection") {
		return proto.CodeOverloaded
	}
	for _, closed := range []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, closed) {
			return proto.CodeOverloaded
		}
	}
	return err
}

// batches produces large batches, while other connections fetch from the start and never read a response.
func (s *scenario) batches(topic string) (int, int, error) {
	value := bytes.Repeat([]byte("x"), 450_000)
	batch := batchOf(1, false, func(int) proto.Record { return proto.Record{Value: value} })
	const partitions = 2
	n := s.times(int(s.plan.Ingest), partitions*len(batch))
	return s.attempt(n, 64, func(c *client, i int) error {
		if i%max(1, n/100) == 0 {
			reader, err := s.dial(c.node)
			if err != nil {
				return err
			}
			for k := range 16 {
				reader.Append(reader.NextID(), &proto.FetchRequest{TopicID: s.topics[topic], LeaderEpoch: -1, LastEpoch: -1,
					Offset: int64(max(0, i-32*k)), MaxBytes: 1 << 20, MinBytes: 1, MaxWaitMs: 1000})
			}
			if err := reader.Flush(); err != nil {
				return err
			}
		}
		return s.produceToAll(c, nil, topic, partitions, batch)
	})
}
