package schedule_test

import (
	"cmp"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/schedule"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// node has the topic "t" and its schedule topic.
type node struct {
	*shardtest.Node
	topic         *core.Topic
	id            core.PartitionID // of the schedule topic
	memtableBytes int64
	memoryBytes   int64 // of its shard; 0 is the default
}

func newNode(t testing.TB, memtableBytes int64, partitions uint32, settings ...string) *node {
	n := &node{Node: shardtest.New(t, 2), memtableBytes: memtableBytes}
	n.topic = n.Create("t", partitions, settings...)
	name := proto.ScheduleTopic("t")
	n.One(mail.Request{Kind: mail.RequestAdmin,
		Body: &proto.MetadataRequest{Names: []string{name}}})
	n.id = n.View.TopicByName(name).Partitions[0].ID
	n.started()
	return n
}

func (n *node) started() {
	o := &n.Owner(n.id).Options
	o.ScheduleBytes, o.MemoryBytes = n.memtableBytes, cmp.Or(n.memoryBytes, o.MemoryBytes)
	n.pass(20 * time.Millisecond)
}

// crash cuts the power, and keeps the node down for a while.
func (n *node) crash(seed uint64, down time.Duration) {
	n.Clock.Advance(down)
	n.View = nil // so that nothing is done before the memtable has its size
	n.Crash(seed, mem.CrashOptions{})
	n.started()
	if shardtest.Clustered() { // a release that found no leader during startup is retried later
		for range 5 {
			n.pass(220 * time.Millisecond)
		}
	}
}

func (n *node) pass(d time.Duration) {
	n.Clock.Advance(d)
	n.RunUntilIdle()
}

func (n *node) now() int64 { return n.Clock.Wall / 1e6 }

func record(key, value string, a proto.Attributes, headers ...proto.Header) proto.Record {
	r := proto.Record{Value: []byte(value), Headers: a.AppendHeaders(headers, nil)}
	if key != "" {
		r.Key = []byte(key)
	}
	return r
}

func header(name, value string) proto.Header {
	return proto.Header{Key: []byte(name), Value: []byte(value)}
}

func (n *node) produceRequest(records ...proto.Record) mail.Request {
	var b proto.BatchBuilder
	b.UseAttributes()
	for _, r := range records {
		b.Append(&r)
	}
	batch, _ := b.Build()
	return n.ProduceBatch(n.id, batch)
}

func (n *node) command(body proto.Message) mail.Request {
	return mail.Request{Kind: mail.RequestSchedule, Partition: n.id, LeaderEpoch: -1, Body: body}
}

// must runs turns only until a request gets its response, so that flushes and merges stay in
// progress.
func (n *node) must(r mail.Request) any {
	n.T.Helper()
	n.Send(&r)
	for range 100_000 {
		n.Turn()
		if responses := n.Responses(); len(responses) > 0 {
			if responses[0].Err != nil {
				n.T.Fatal(responses[0].Err)
			}
			return responses[0].Body
		}
	}
	n.T.Fatal("a request is not answered")
	return nil
}

func (n *node) schedule(records ...proto.Record) { n.must(n.produceRequest(records...)) }

func (n *node) cancel(byID bool, value string) {
	n.must(n.command(&proto.CancelScheduledRequest{
		Matches: []proto.ScheduledMatch{{ByID: byID, Value: []byte(value)}}}))
}

// listed returns the values of all pending messages.
func (n *node) listed() (values []string) {
	for request := (proto.DescribeScheduledRequest{MessagesMax: 97}); ; {
		page := n.must(n.command(&request)).(*proto.DescribeScheduledResponse)
		for _, m := range page.Messages {
			values = append(values, string(m.Value))
		}
		if request.Cursor = page.Cursor; len(page.Cursor) == 0 {
			return values
		}
	}
}

func (n *node) records(partition int) []proto.Record {
	n.RunUntilIdle()
	return n.ReadAll(n.topic.Partitions[partition].ID)
}

func (n *node) delivered() (values []string) {
	for _, r := range n.records(0) {
		values = append(values, string(r.Value))
	}
	return values
}

func (n *node) stats() schedule.Stats { return n.Owner(n.id).Snapshot().Scheduled[0] }
