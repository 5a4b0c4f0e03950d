package memory

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// client is a connection to each port of one node. It never retries.
type client struct {
	*link.Link
	kafka net.Conn
	node  int     // its index in scenario.nodes
	next  *client // for the next node, in a ring

	scenario *scenario
	calledAt time.Time // when its last call ended
}

func (s *scenario) dial(node int) (*client, error) {
	l, err := link.Dial(s.ctx, s.nodes[node].Clients, core.Version)
	if err != nil {
		return nil, err
	}
	s.t.Cleanup(func() { l.Close() })
	return &client{Link: l, node: node, scenario: s, calledAt: time.Now()}, nil
}

// Call uses a new connection after a long pause. Nothing answers the broker's PINGs between calls, so the broker
// closes a connection while its load is busy with the other nodes.
func (c *client) Call(ctx context.Context, request, response proto.Message) error {
	if time.Since(c.calledAt) > time.Duration(c.Hello().KeepaliveMs)*time.Millisecond {
		fresh, err := c.scenario.dial(c.node)
		if err != nil {
			return err
		}
		c.Link = fresh.Link
	}
	defer func() { c.calledAt = time.Now() }()
	return c.Link.Call(ctx, request, response)
}

// dialAll returns a ring of clients, with one for each node.
func (s *scenario) dialAll() (ring []*client, err error) {
	ring = make([]*client, len(s.nodes))
	for i := range ring {
		if ring[i], err = s.dial(i); err != nil {
			return nil, err
		}
	}
	for i, c := range ring {
		c.next = ring[(i+1)%len(ring)]
	}
	return ring, nil
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// misdirected reports whether another node of the cluster should get a request.
func (s *scenario) misdirected(err error) bool {
	return s.cluster != nil && isAny(err, proto.CodeNotLeader, kerr.NotLeaderForPartition, kerr.NotCoordinator)
}

// unavailable reports whether a request failed because an overloaded cluster is changing its leaders.
func (s *scenario) unavailable(err error) bool {
	code, isCode := proto.CodeOf(err)
	return s.cluster != nil && (kerr.IsRetriable(err) || isCode && code.Retriable())
}

// attempt calls try n times from several clients, and counts the outcomes. It stops at an error that a
// client would not retry.
func (s *scenario) attempt(n, clients int, try func(c *client, i int) error) (accepted, rejected int, _ error) {
	var next, succeeded, failed atomic.Int64
	var running sync.WaitGroup
	errs := make([]error, clients)
	for k := range errs {
		running.Go(func() {
			ring, err := s.dialAll()
			for i := int(next.Add(1)) - 1; i < n && err == nil; i = int(next.Add(1)) - 1 {
				for hop := range ring {
					if err = try(ring[(i+hop)%len(ring)], i); !s.misdirected(err) {
						break
					}
				}
				switch {
				case err == nil:
					succeeded.Add(1)
				case isAny(err, proto.CodeOverloaded, kerr.NotEnoughReplicas, kerr.CoordinatorLoadInProgress):
					failed.Add(1)
					err = nil
				case s.unavailable(err):
					err = nil
				}
			}
			errs[k] = err
		})
	}
	running.Wait()
	for _, err := range errs {
		if err != nil {
			return 0, 0, err
		}
	}
	return int(succeeded.Load()), int(failed.Load()), nil
}

// subscribe is like Call, but skips the pushes with which a node reports that it no longer leads a partition.
func (c *client) subscribe(request *proto.SubscribeRequest, response *proto.SubscribeResponse) error {
	c.Append(c.NextID(), request)
	for {
		switch f, ok, err := c.Next(); {
		case err != nil:
			return err
		case !ok:
			if err := cmp.Or(c.Flush(), c.SetReadDeadline(time.Now().Add(processtest.Patience)), c.Fill()); err != nil {
				return err
			}
		case f.Command == proto.CommandError:
			return link.DecodeError(f.Payload)
		case f.Command != proto.CommandDeliver:
			return response.Decode(f.Payload)
		}
	}
}

// ask sends a Kafka request of a version without tagged fields, and returns its response.
func ask[Response kmsg.Response](s *scenario, c *client, request kmsg.Request) (_ Response, err error) {
	response := request.ResponseKind().(Response)
	if c.kafka == nil {
		if c.kafka, err = net.Dial("tcp", s.nodes[c.node].Kafka); err != nil {
			return response, err
		}
		conn := c.kafka
		s.t.Cleanup(func() { conn.Close() })
	}
	_ = c.kafka.SetDeadline(time.Now().Add(processtest.Patience))
	if _, err := c.kafka.Write(kmsg.NewRequestFormatter().AppendRequest(nil, request, 1)); err != nil {
		return response, err
	}
	var head [8]byte
	if _, err := io.ReadFull(c.kafka, head[:]); err != nil {
		return response, err
	}
	body := make([]byte, binary.BigEndian.Uint32(head[:])-4)
	if _, err := io.ReadFull(c.kafka, body); err != nil {
		return response, err
	}
	return response, response.ReadFrom(body)
}

// confirmed sends a request to a transaction coordinator. One that has just moved doesn't know the connection, and
// challenges the client to send the request a second time.
func (s *scenario) confirmed(send func() error) error {
	if err := send(); s.cluster == nil || !errors.Is(err, kerr.ConcurrentTransactions) {
		return err
	}
	return send()
}

// findCoordinator makes the broker create the topic for groups (0) or transactions (1).
func (s *scenario) findCoordinator(kind int8) error {
	c := new(client)
	for began := time.Now(); time.Since(began) < processtest.Patience; time.Sleep(50 * time.Millisecond) {
		r, err := ask[*kmsg.FindCoordinatorResponse](s, c, &kmsg.FindCoordinatorRequest{Version: 1, CoordinatorKey: "any", CoordinatorType: kind})
		if err != nil || r.ErrorCode != kerr.CoordinatorNotAvailable.Code {
			return errors.Join(err, kerr.ErrorForCode(r.ErrorCode))
		}
	}
	return errors.New("there is no coordinator")
}

// produceToAll sends a batch to a topic's first partitions on the Kafka port. The transaction may be nil.
func (s *scenario) produceToAll(c *client, transaction *string, topic string, partitions int, batch []byte) error {
	return s.produceTo(c, transaction, topic, firstPartitions(partitions), batch)
}

func firstPartitions(n int) []int32 {
	partitions := make([]int32, n)
	for p := range partitions {
		partitions[p] = int32(p)
	}
	return partitions
}

// produceTo sends a batch to some partitions. It tries each node for those that the previous ones don't lead.
func (s *scenario) produceTo(c *client, transaction *string, topic string, partitions []int32, batch []byte) (failure error) {
	for range s.nodes {
		to := kmsg.ProduceRequestTopic{Topic: topic}
		for _, p := range partitions {
			to.Partitions = append(to.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: batch})
		}
		r, err := ask[*kmsg.ProduceResponse](s, c, &kmsg.ProduceRequest{Version: 7, TransactionID: transaction, Acks: -1,
			TimeoutMillis: 100_000, Topics: []kmsg.ProduceRequestTopic{to}})
		if err != nil {
			return err
		}
		partitions = nil
		for _, p := range r.Topics[0].Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); s.misdirected(err) {
				partitions = append(partitions, p.Partition)
			} else {
				failure = cmp.Or(failure, err)
			}
		}
		if c = c.next; len(partitions) == 0 {
			return failure
		}
	}
	return cmp.Or(failure, error(kerr.LeaderNotAvailable))
}

// batchOf builds a batch of n records. If attributes is set, their headers are the broker's attributes.
func batchOf(n int, attributes bool, record func(i int) proto.Record) proto.Batch {
	var b proto.BatchBuilder
	if b.Reset(proto.CodecNone); attributes {
		b.UseAttributes()
	}
	now := time.Now().UnixMilli()
	for i := range n {
		r := record(i)
		if r.Timestamp = now; b.Append(&r) != nil {
			panic(fmt.Sprint("cannot append record ", i))
		}
	}
	batch, err := b.Build()
	if err != nil {
		panic(err)
	}
	return batch
}

func tiny(int) proto.Record { return proto.Record{Value: []byte("x")} }

// batchFrom builds a producer's first batch.
func batchFrom(producer int64, epoch int16, transactional bool) proto.Batch {
	batch := batchOf(1, false, tiny)
	if transactional {
		const attributesLow, transactionalBit, checksumAt, checksummedFrom = 22, 0x10, 17, 21
		batch[attributesLow] |= transactionalBit
		binary.BigEndian.PutUint32(batch[checksumAt:], proto.CRC(batch[checksummedFrom:]))
	}
	batch.SetProducer(producer, epoch, 0)
	return batch
}
