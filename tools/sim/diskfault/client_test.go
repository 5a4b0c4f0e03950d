package diskfault

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// conn returns an open connection to a node, or nil.
func (r *run) conn(n *world.Node) *client.Conn {
	if n == nil || n.State != world.NodeUp {
		return nil
	}
	p := r.conns[n]
	if p == nil || p.Closed {
		p = r.clients.NewConn("client", n)
		p.Gone = func() { p.Closed = true }
		p.Connect(0)
		r.conns[n] = p
	}
	if r.until(client.RequestTime, func() bool { return p.Open || p.Closed }); !p.Open {
		return nil
	}
	return p
}

var errNoResponse = proto.CodeTimedOut.Errorf("no response")

// try sends a request once. It returns the response, or the error of the request or of its only item.
func (r *run) try(n *world.Node, request proto.Message) (response proto.Message, e *proto.Error) {
	p := r.conn(n)
	if p == nil {
		return nil, errNoResponse
	}
	var batches []byte
	done := false
	p.Request(request, func(m proto.Message, err *proto.Error) {
		response, e, done = m, err, true
		if f, ok := m.(*proto.FetchResponse); ok {
			batches = append(batches, f.Batches...)
			f.Batches, done = batches, !f.More
		}
	})
	if !r.until(client.RequestTime, func() bool { return done }) {
		p.Close()
	}
	if response == nil && e == nil {
		return nil, errNoResponse
	}
	if e == nil {
		e = client.FirstItemError(response)
	}
	return response, e
}

// ask repeats a request until it succeeds, or until it gets one of the accepted errors.
func (r *run) ask(to func() *world.Node, request proto.Message, accepted ...proto.Code) (response proto.Message, e *proto.Error) {
	r.await(func() string {
		n := to()
		response, e = r.try(n, request)
		if e == nil || slices.Contains(accepted, e.Code) {
			return ""
		}
		if !client.IsTransient(e) && e.Code != proto.CodeUnknownTopic { // a lagging node may not know the topic yet
			r.fail("%v responds to %v with %v", n, request.Command(), e)
		}
		return fmt.Sprintf("%v: %v", request.Command(), e)
	})
	return response, e
}

// ask is run.ask for a request that must succeed.
func ask[Response proto.Message](r *run, to func() *world.Node, request proto.Message) Response {
	response, _ := r.ask(to, request)
	return response.(Response)
}

func (r *run) anyNode() *world.Node { return world.Pick(r.World, r.Nodes...) }

func only(n *world.Node) func() *world.Node { return func() *world.Node { return n } }

// partition returns a topic's first partition in the newest metadata, or nil.
func (r *run) partition(name string) *core.TopicPartition {
	if view := r.NewestView(); view != nil && view.TopicByName(name) != nil {
		return &view.TopicByName(name).Partitions[0]
	}
	return nil
}

// leaderOf returns a function that finds a topic's current leader, or any node if it has none.
func (r *run) leaderOf(name string) func() *world.Node {
	return func() *world.Node {
		if p := r.partition(name); p != nil && p.Leader != 0 {
			return r.Nodes[p.Leader-1]
		}
		return r.anyNode()
	}
}

// leader waits until a topic's leader serves, and returns it.
func (r *run) leader(t *topic) *world.Node {
	r.listOffset(t, proto.OffsetKindLatest, 0)
	return r.leaderOf(t.name)()
}

// follower returns a node that doesn't lead a topic.
func (r *run) follower(t *topic) *world.Node { return r.Nodes[int(r.leader(t).ID)%len(r.Nodes)] }

// replicas returns the nodes that store a topic.
func (r *run) replicas(t *topic) (nodes []*world.Node) {
	if !r.Clustered {
		return r.Nodes
	}
	r.topicID(t.name)
	for _, id := range r.partition(t.name).AppendReplicas(nil) {
		nodes = append(nodes, r.Nodes[id-1])
	}
	return nodes
}

// unless returns a problem unless a condition is true.
func unless(ok bool, problem string) string {
	if ok {
		return ""
	}
	return problem
}

func parseSettings(settings []string) (list []proto.TopicConfig) {
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		list = append(list, proto.TopicConfig{Key: key, Value: value})
	}
	return list
}

// create creates a topic with a replica on every node. The settings have the form key=value.
func (r *run) create(name string, settings ...string) *topic {
	return r.createWithReplicas(name, len(r.Nodes), settings...)
}

const rollEverySecond = "segment.ms=1s"

func (r *run) createWithReplicas(name string, replicas int, settings ...string) *topic {
	t := &topic{name: name, compacted: slices.Contains(settings, "cleanup.policy=compact"),
		tiered: slices.Contains(settings, "remote.storage.enable=true"), jobs: map[int64]proto.JobState{}}
	if r.Clustered && !slices.Contains(settings, rollEverySecond) {
		settings = append(slices.Clip(settings), rollEverySecond)
	}
	r.ask(r.anyNode, &proto.CreateTopicRequest{Name: name, Partitions: 1, Replicas: uint16(replicas),
		Configs: parseSettings(append(settings, "dedup.window.ms=1d"))}, proto.CodeTopicExists)
	t.id = r.topicID(name)
	r.topics = append(r.topics, t)
	return t
}

func (r *run) partitionID(t *topic) core.PartitionID {
	r.topicID(t.name)
	return r.partition(t.name).ID
}

func (r *run) topicID(name string) [16]byte {
	r.await(func() string { return unless(r.partition(name) != nil, name+" does not exist") })
	return r.NewestView().TopicByName(name).ID
}

func (r *run) alter(t *topic, settings ...string) {
	r.ask(r.anyNode, &proto.AlterTopicRequest{TopicID: t.id, Set: parseSettings(settings), AllowDataLoss: true})
}

func (r *run) delete(t *topic) {
	r.ask(r.anyNode, &proto.DeleteTopicRequest{TopicID: t.id}, proto.CodeUnknownTopic)
	t.deleted = true
}

func (r *run) trim(t *topic, before int64) {
	r.ask(r.leaderOf(t.name), &proto.DeleteRecordsRequest{TopicID: t.id, LeaderEpoch: -1, BeforeOffset: before})
	t.start = before
}

// batch builds a batch of messages with IDs, and with a delay in milliseconds.
func (r *run) batch(messages []message, delay int64) proto.Batch {
	r.clients.Builder.Reset(proto.CodecNone)
	r.clients.Builder.UseAttributes()
	for _, m := range messages {
		attributes := proto.Attributes{ID: m.id(), Delay: delay}
		r.clients.AppendRecord(m.record(attributes.AppendHeaders(nil, nil)))
	}
	return r.clients.BuildBatch()
}

// sequencedBatch builds the first batch of an idempotent producer. It removes the messages' IDs.
func (r *run) sequencedBatch(codec proto.Codec, producer int64, epoch int16, messages []message) proto.Batch {
	r.clients.Builder.Reset(codec)
	for i := range messages {
		messages[i].hasID = false
		r.clients.AppendRecord(messages[i].record(nil))
	}
	batch := r.clients.BuildBatch()
	batch.SetProducer(producer, epoch, 0)
	return batch
}

// send produces a batch, and returns its base offset. Message IDs or a sequence number make its retries safe.
func (r *run) send(name string, id [16]byte, batch proto.Batch) int64 {
	response := ask[*proto.ProduceResponse](r, r.leaderOf(name),
		&proto.ProduceRequest{TopicID: id, LeaderEpoch: -1, Acks: proto.AcksDurable, Batch: batch})
	if response.Dropped != nil {
		return response.Dropped.Duplicates[0].Offset
	}
	return response.BaseOffset
}

// produce stores one batch with the keys prefix0, prefix1 and so on. A size of 0 makes them tombstones.
func (r *run) produce(t *topic, prefix string, count, bytes int) {
	messages := r.newMessages(prefix, count, bytes)
	t.acknowledge(messages, r.send(t.name, t.id, r.batch(messages, 0)))
}

func (r *run) produceCompressed(t *topic, prefix string, count int) {
	messages := r.newMessages(prefix, count, 1<<10)
	producer := ask[*proto.InitProducerResponse](r, r.anyNode, &proto.InitProducerRequest{})
	t.acknowledge(messages, r.send(t.name, t.id, r.sequencedBatch(proto.CodecSnappy, producer.ProducerID, producer.ProducerEpoch, messages)))
}

func (t *topic) acknowledge(messages []message, base int64) {
	for i, m := range messages {
		m.offset = base + int64(i)
		t.messages = append(t.messages, m)
	}
}

// commit commits an offset for the topic's consumer group.
func (r *run) commit(t *topic, offset int64) {
	epoch := ask[*proto.FenceGroupResponse](r, r.leaderOf(client.GroupsTopic), &proto.FenceGroupRequest{Group: t.group()}).Epoch
	r.ask(r.leaderOf(t.name), &proto.CommitOffsetRequest{Group: t.group(), Seek: true,
		Items: []proto.CommitOffsetItem{{TopicID: t.id, OwnerEpoch: epoch, Offset: offset, LastEpoch: -1}}})
	t.committed = offset
}

// record is a message as a consumer gets it.
type record struct {
	offset int64
	key    string
	value  []byte
}

// read returns a replica's records from the log start on. It skips only what the model says is lost.
func (r *run) read(t *topic, from func() *world.Node) (records []record) {
	end := r.listOffset(t, proto.OffsetKindLatest, 0)
	for next := t.start; next < end; {
		if t.lost.BaseOffset <= next && next < t.lost.NextOffset {
			next = t.lost.NextOffset
			continue
		}
		var rest []byte
		r.await(func() string {
			response, e := r.ask(from, &proto.FetchRequest{TopicID: t.id, LeaderEpoch: proto.LeaderEpochAnyReplica, Offset: next,
				LastEpoch: -1, MaxBytes: 512 << 10}, proto.CodeOffsetOutOfRange, proto.CodeCorruptRecord)
			if e != nil && (e.Offsets == nil || next < e.Offsets.Earliest) {
				r.fail("lost: %v responds to a consumer of %s at offset %d with %v", from(), t.name, next, e)
			} else if e == nil {
				rest = response.(*proto.FetchResponse).Batches
			}
			return unless(len(rest) > 0, fmt.Sprintf("%v has nothing of %s at offset %d of %d", from(), t.name, next, end))
		})
		for len(rest) > 0 {
			batch, after, err := proto.NextBatch(rest)
			r.must(err)
			r.must(batch.ValidateCRC())
			records = r.appendRecords(records, batch, next)
			rest, next = after, batch.NextOffset()
		}
	}
	return records
}

func (r *run) appendRecords(records []record, batch proto.Batch, from int64) []record {
	var it proto.RecordIterator
	r.must(it.Reset(batch, core.DecompressedBytesMax))
	for it.Next() {
		if m := it.Record(); m.Offset >= from {
			records = append(records, record{m.Offset, string(m.Key), slices.Clone(m.Value)})
		}
	}
	r.must(it.Err())
	return records
}

func (r *run) listOffset(t *topic, kind proto.OffsetKind, timestamp int64) int64 {
	return ask[*proto.ListOffsetsResponse](r, r.leaderOf(t.name), &proto.ListOffsetsRequest{Items: []proto.ListOffsetsItem{
		{TopicID: t.id, LeaderEpoch: -1, Kind: kind, TimestampMs: timestamp}}}).Items[0].Offset
}
