package load

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// In these runs, a consumer has finished each message before the next one is sent. Messages thus share nothing with
// each other, and the counts show what a single one costs.
const (
	trickleMessages = 200
	trickleInterval = 6e6
	trickleSync     = 1.5e6 // much longer than a packet takes
)

// messageCost is the work of three nodes for each message.
type messageCost struct {
	fsyncs, nodePackets, wakeups float64
	late                         float64 // the share that needed a second commit to reach its consumer
}

// trickle sends single messages to a replicated partition that has one consumer.
type trickle struct {
	*loadRun
	sentAt          int64
	delivered, late int64
}

func (r *trickle) request(conn *client.Conn, m proto.Message) {
	conn.Request(m, func(_ proto.Message, err *proto.Error) {
		if err != nil {
			r.Fail("%v failed: %v", m.Command(), err)
		}
	})
}

func (r *trickle) received() {
	r.delivered++
	if r.Clock.Elapsed-r.sentAt > 2*trickleSync {
		r.late++
	}
}

func (r *trickle) connect(name string) *client.Conn {
	return r.connectTo(name, r.World.Nodes[r.topic.Partitions[0].Leader-1])
}

func (r *loadRun) connectTo(name string, n *world.Node) *client.Conn {
	conn, ready := r.NewConn(name, n), false
	conn.Ready = func() { ready = true }
	conn.Connect(0)
	r.await("a connection", func() bool { return ready })
	return conn
}

func streamConsumer(r *trickle) {
	conn := r.connect("consumer")
	conn.Pushed = func(uint64, *proto.DeliverPush) { r.received() }
	r.request(conn, &proto.SubscribeRequest{CreditBytes: 1 << 20,
		Add: []proto.SubscribePartition{{TopicID: r.topic.ID, LeaderEpoch: -1, LastEpoch: -1}}})
}

func queueWorker(deferrable bool) func(*trickle) {
	return func(r *trickle) {
		conn := r.connect("worker")
		conn.Leased = func(_ uint64, m *proto.LeasedPush) {
			r.received()
			for _, lease := range m.Leases {
				r.request(conn, &proto.SettleRequest{Group: "g", MemberID: "m", TopicID: m.TopicID, Deferrable: deferrable,
					Ranges: []proto.SettledRange{{BaseOffset: lease.BaseOffset, NextOffset: lease.NextOffset, Attempt: 1}}})
			}
		}
		r.request(conn, &proto.LeaseRequest{Group: "g", MemberID: "m", CreditRecords: 2 * trickleMessages,
			Add: []proto.LeasePartition{{TopicID: r.topic.ID, LeaderEpoch: -1, OwnerEpoch: 1}}})
	}
}

func measureCost(t *testing.T, startConsumer func(*trickle)) messageCost {
	w := world.New(1, 3)
	defer w.ReplaceEntropy()()
	defer w.AbandonProcesses()
	r := &trickle{loadRun: &loadRun{Cluster: client.NewCluster(w),
		load: load{Nodes: 3, threads: 1, partitions: 1, records: 1, bandwidth: 3e9, syncDelay: trickleSync}}}
	r.configure()
	for _, n := range w.Nodes {
		r.start(n)
	}
	if r.prepare(); w.Failed != nil {
		t.Fatal(w.Failed)
	}
	w.Sleep(5e9) // all nodes become voters of the metadata
	producer := r.connect("producer")
	startConsumer(r)
	w.Sleep(2e9)
	before := r.totals()
	for range trickleMessages {
		r.sentAt = w.Clock.Elapsed
		r.request(producer, &proto.ProduceRequest{TopicID: r.topic.ID, LeaderEpoch: -1, Acks: proto.AcksDurable, Batch: r.batch})
		w.Sleep(trickleInterval)
	}
	if w.Failed != nil || r.delivered != trickleMessages {
		t.Fatalf("%d of %d messages were delivered: %v", r.delivered, trickleMessages, w.Failed)
	}
	c := r.totals().since(before)
	each := func(n int64) float64 { return float64(n) / trickleMessages }
	return messageCost{each(c.syncs), each(sum(c.linkWrites)), each(c.wakeups), each(r.late)}
}

// A commit takes three fsyncs and four packets. The limits leave room for heartbeats and background writes.
func TestAJobCostsTheCommitsOfAStreamMessage(t *testing.T) {
	for _, c := range []struct {
		name     string
		consumer func(*trickle)
		most     messageCost
	}{
		{"a stream", streamConsumer, messageCost{fsyncs: 3.5, nodePackets: 6.5, wakeups: 6.5, late: 0.05}},
		{"deferrable acks", queueWorker(true), messageCost{fsyncs: 3.5, nodePackets: 6.5, wakeups: 7.5, late: 0.05}},
		{"awaited acks", queueWorker(false), messageCost{fsyncs: 6.5, nodePackets: 10.5, wakeups: 11.5, late: 0.05}},
	} {
		got := measureCost(t, c.consumer)
		t.Logf("%s: %+v", c.name, got)
		if got.fsyncs > c.most.fsyncs || got.nodePackets > c.most.nodePackets || got.wakeups > c.most.wakeups || got.late > c.most.late {
			t.Errorf("with %s, a message costs %+v, want at most %+v", c.name, got, c.most)
		}
	}
}
