package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// rackedView puts nodes 1, 2 and 3 in racks a, b and c.
type rackedView struct{ threeNodeView }

func (v rackedView) Brokers() []core.Broker {
	brokers := v.threeNodeView.Brokers()
	for i := range brokers {
		brokers[i].Rack = string(rune('a' + i))
	}
	return brokers
}

// newRackedBench is node 1. Partition 0 has one record and is led by the given node in epoch 5.
func newRackedBench(t *testing.T, leader core.NodeID) *bench {
	b := newBench(t)
	b.view.topics[0].Partitions[0] = core.TopicPartition{ID: 16, Leader: leader, LeaderEpoch: 5,
		Voters: []core.NodeID{1, 2, 3}}
	b.logs[16] = [][]byte{testBatch(t, "value")}
	b.views.Publish(rackedView{threeNodeView{b.view}})
	b.reactor.settings.Unreachable, b.reactor.settings.FollowerFetching = b.views.Unreachable, true
	b.reactor.Refresh()
	return b
}

func fetchInRack(b *bench, version int16, rack string, epoch int32) (*kmsg.FetchResponse,
	kmsg.FetchResponseTopicPartition) {
	m := fetchFrom(version, 500, 0)
	m.Rack, m.Topics[0].Partitions[0].CurrentLeaderEpoch = rack, epoch
	m.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "old", Partitions: []int32{1, 2}}}
	r := ask(b, m, kmsg.NewPtrFetchResponse())
	return r, r.Topics[0].Partitions[0]
}

func TestLeaderRedirectsToTheClientsRack(t *testing.T) {
	laggedAgo := func(age int64) func(*bench) {
		return func(b *bench) {
			b.reactor.lagging = mail.Lagging{16: {2}}
			b.reactor.laggingUntil = b.reactor.Uptime() - age + laggingAgeMax
		}
	}
	for name, c := range map[string]struct {
		rack   string
		change func(*bench)
		want   int32
	}{
		"a follower's rack":  {"b", func(*bench) {}, 2},
		"the leader's rack":  {"a", func(*bench) {}, -1},
		"an unknown rack":    {"x", func(*bench) {}, -1},
		"the follower lags":  {"b", laggedAgo(0), -1},
		"it lagged earlier":  {"b", laggedAgo(laggingAgeMax), 2},
		"a replica is down":  {"b", func(b *bench) { b.views.SetUnreachable([]core.NodeID{3}) }, -1},
		"the setting is off": {"b", func(b *bench) { b.reactor.settings.FollowerFetching = false }, -1},
	} {
		for _, version := range []int16{11, 12, 17} {
			b := newRackedBench(t, 1)
			c.change(b)
			_, p := fetchInRack(b, version, c.rack, 5)
			if p.PreferredReadReplica != c.want || len(p.RecordBatches) > 0 != (c.want < 0) ||
				p.HighWatermark != 1 || b.unreturned != 0 {
				t.Errorf("%s, version %d: got %+v, want the preferred replica %d", name, version, p, c.want)
			}
		}
	}
}

func TestConsumerThatComesBackIsServedByTheLeader(t *testing.T) {
	b := newRackedBench(t, 1)
	for i, want := range []int32{2, -1, 2} {
		if _, p := fetchInRack(b, 12, "b", 5); p.PreferredReadReplica != want {
			t.Errorf("fetch %d prefers replica %d, want %d", i, p.PreferredReadReplica, want)
		}
		for range redirectCooldown / 2 / 1e8 {
			b.clock.now += 1e8
			b.reactor.Tick()
		}
	}
}

func TestFollowerServesOnlyItsRack(t *testing.T) {
	b := newRackedBench(t, 2)
	_, p := fetchInRack(b, 16, "a", 5)
	if len(p.RecordBatches) == 0 || p.PreferredReadReplica != -1 ||
		b.seen[0].LeaderEpoch != proto.LeaderEpochAnyReplica {
		t.Errorf("got %+v, want records read as a follower", p)
	}
	for _, rack := range []string{"", "c"} {
		if _, p := fetchInRack(b, 16, rack, 5); p.ErrorCode != int16(codeNotLeader) || p.CurrentLeader.LeaderID != -1 {
			t.Errorf("rack %q: got %+v, want NOT_LEADER without a hint, because the client knows the epoch", rack, p)
		}
	}
}

// librdkafka 2.0 would keep asking the follower after NOT_LEADER_OR_FOLLOWER.
func TestFollowerThatCannotServeRedirectsToTheLeader(t *testing.T) {
	notLeader := func(node uint32, epoch int32) *proto.Error {
		return &proto.Error{Code: proto.CodeNotLeader, Leader: &proto.LeaderHint{NodeID: node, LeaderEpoch: epoch}}
	}
	for name, change := range map[string]func(*bench){
		"it lags":               func(b *bench) { b.rejection = notLeader(2, 5) },
		"it has offloaded":      func(b *bench) { b.rejection = mail.ErrOffloadedOnFollower },
		"its replica has moved": func(b *bench) { b.view.topics[0].Partitions[0].Voters = []core.NodeID{2, 3} },
	} {
		b := newRackedBench(t, 2)
		change(b)
		if _, p := fetchInRack(b, 11, "a", -1); p.ErrorCode != 0 || p.PreferredReadReplica != 2 {
			t.Errorf("%s: got %+v, want the preferred replica 2", name, p)
		}
	}
	b := newRackedBench(t, 2)
	b.rejection = notLeader(3, 6)
	if _, p := fetchInRack(b, 16, "a", 5); p.ErrorCode != int16(codeNotLeader) || p.CurrentLeader.LeaderID != 3 {
		t.Errorf("after an election: got %+v, want NOT_LEADER with node 3 as the leader", p)
	}
}

func TestResponsesNameTheNewLeader(t *testing.T) {
	b := newRackedBench(t, 2)
	r, p := fetchInRack(b, 16, "", 4)
	if p.ErrorCode != int16(codeNotLeader) || p.CurrentLeader.LeaderID != 2 || p.CurrentLeader.LeaderEpoch != 5 ||
		len(r.Brokers) != 1 || r.Brokers[0].Host != "node2.test" || *r.Brokers[0].Rack != "b" {
		t.Errorf("Fetch: got %+v, want node 2 in epoch 5 with its address", r)
	}
	send := func(version int16) *kmsg.ProduceResponse {
		return ask(b, produce(version, -1, testBatch(t, "value"), 0, 1), kmsg.NewPtrProduceResponse())
	}
	got := send(10)
	if parts := got.Topics[0].Partitions; parts[0].CurrentLeader.LeaderID != 2 ||
		parts[0].CurrentLeader.LeaderEpoch != 5 || parts[1].ErrorCode != 0 || len(got.Brokers) != 1 ||
		got.Brokers[0].NodeID != 2 || got.Brokers[0].Port != 9092 {
		t.Errorf("Produce: got %+v, want node 2 in epoch 5 with its address", got)
	}
	if got := send(9); len(got.Brokers) > 0 {
		t.Errorf("version 9 has no hints, but got %+v", got)
	}
	b.views.SetUnreachable([]core.NodeID{2})
	if got := send(10); len(got.Brokers) > 0 || got.Topics[0].Partitions[0].CurrentLeader.LeaderID != -1 {
		t.Errorf("the leader is down, but got %+v", got)
	}
}
