package kafka

import (
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
)

// newMisroutedBench is node 1. Node 2 leads all groups and partitions 0 and 1. Node 1 has a replica of partition 0.
func newMisroutedBench(t *testing.T) *bench {
	b := newRackedBench(t, 2)
	b.reactor.laggingUntil = math.MaxInt64 // the fake shard does not report lag
	groups := testTopic(8, core.GroupsTopic, 800, 1)
	groups.Partitions[0].Leader, b.view.topics[0].Partitions[1].Leader = 2, 2
	b.view.topics = append(b.view.topics, groups)
	return b
}

func (b *bench) send(m kmsg.Request) { ask(b, m, m.ResponseKind()) }

func (b *bench) produceTo(partitions ...int32) {
	b.send(produce(9, acksAll, testBatch(b.t, "value"), partitions...))
}

// shareFetchOf returns a ShareFetch that lists a partition only if it opens the session.
func shareFetchOf(partition, epoch int32) *kmsg.ShareFetchRequest {
	m := &kmsg.ShareFetchRequest{Version: 1, GroupID: new("g"), MemberID: new("m"), ShareSessionEpoch: epoch}
	if epoch == shareEpochOpen {
		m.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: core.TopicID{1},
			Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: partition}}}}
	}
	return m
}

func TestOnlyMisroutedConnectionsAreClosed(t *testing.T) {
	const never = -1
	for name, c := range map[string]struct {
		closedAt    int32
		everySecond func(b *bench, second int32)
	}{
		"a producer that refreshes its metadata": {10, func(b *bench, _ int32) {
			b.produceTo(0, 1)
			b.send(&kmsg.MetadataRequest{Version: 12})
		}},
		"a producer that switches partitions": {20, func(b *bench, second int32) { b.produceTo(min(second, 1)) }},
		"a consumer":                          {10, func(b *bench, _ int32) { fetchInRack(b, 12, "", 5) }},
		"a group member":                      {10, func(b *bench, _ int32) { b.send(&kmsg.HeartbeatRequest{Group: "g"}) }},
		"a share consumer":                    {10, func(b *bench, second int32) { b.send(shareFetchOf(1, second)) }},
		"a share consumer on a follower": {10, func(b *bench, second int32) {
			b.send(shareFetchOf(0, second))
			h := b.session.share
			h.fail(h.parts[0], b.reactor.CheckLeader(&b.view.topics[0].Partitions[0]))
		}},
		"a consumer that polls rarely": {48, func(b *bench, second int32) {
			if second%12 == 0 {
				fetchInRack(b, 12, "", 5)
			}
		}},
		"one partition is offline": {10, func(b *bench, _ int32) {
			b.view.topics[0].Partitions[0].Leader = 0
			b.produceTo(0, 1)
		}},

		"this node leads another partition": {never, func(b *bench, _ int32) { b.produceTo(2, 0) }},
		"a consumer reads from a follower":  {never, func(b *bench, _ int32) { fetchInRack(b, 12, "a", 5) }},
		"the only partition is offline": {never, func(b *bench, _ int32) {
			b.view.topics[0].Partitions[0].Leader = 0
			b.produceTo(0)
		}},
		"the leader is down": {never, func(b *bench, _ int32) {
			b.produceTo(0)
			b.views.SetUnreachable([]core.NodeID{2})
		}},
		"this node is isolated": {never, func(b *bench, _ int32) {
			b.produceTo(0)
			b.views.SetStale("it cannot reach a controller")
		}},
		"elections repeat": {never, func(b *bench, second int32) {
			b.view.topics[0].Partitions[0].LeaderEpoch = core.LeaderEpoch(second / 8)
			b.produceTo(0)
		}},
		"a producer follows two moves": {never, func(b *bench, second int32) {
			if second < 16 {
				b.produceTo(second / 8)
			}
		}},
		"a share consumer follows a move": {never, func(b *bench, second int32) {
			m := shareFetchOf(1, second)
			if second == 1 {
				m.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: core.TopicID{1}, Partitions: []int32{1}}}
			}
			b.send(m)
		}},
		"a share consumer has an idle partition here": {never, func(b *bench, second int32) {
			if b.send(shareFetchOf(1, second)); second == 0 {
				p, _ := b.session.share.part(core.TopicID{1}, 2)
				p.leasing = true
			}
		}},
		"a share consumer has jobs from before a move": {never, func(b *bench, second int32) {
			b.send(shareFetchOf(0, second))
			p, _ := b.session.share.part(core.TopicID{1}, 0)
			p.moved, p.attempts, p.leasedUntil = true, map[int64]uint32{0: 1}, math.MaxInt64
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b, closedAt := newMisroutedBench(t), int32(never)
			for second := int32(0); second < 60 && closedAt == never; second++ {
				c.everySecond(b, second)
				b.clock.now += int64(time.Second)
				if b.reactor.Tick(); b.session.ended {
					closedAt = second
				}
			}
			if closedAt != c.closedAt {
				t.Errorf("the connection was closed in second %d, want %d (%d is never)", closedAt, c.closedAt, never)
			}
		})
	}
}

func TestQuietPartitionsOfAFetchSessionKeepItsConnectionOpen(t *testing.T) {
	b := newShardBench(t, 2, 3)
	b.views.Publish(ledElsewhere{changedView{b.node.View}})
	m := inSession(fetchFrom(12, 500), b.openSession(), 1)
	fetchForAMinute := func() {
		for second := 0; second < 60 && !b.session.ended; second++ {
			if got := listedIn(b.await(m)); len(got) != 1 || code(got[0].ErrorCode) != codeNotLeader {
				t.Fatalf("got %+v, want only NOT_LEADER_OR_FOLLOWER", got)
			}
			m.SessionEpoch++
			b.pass(time.Second)
			b.reactor.Tick()
		}
	}
	if fetchForAMinute(); b.session.ended {
		t.Fatal("the connection was closed, although this node leads two of its partitions")
	}
	m.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "orders", Partitions: []int32{0, 2}}}
	if fetchForAMinute(); !b.session.ended {
		t.Error("the connection is still open, although another node leads its only partition")
	}
}
