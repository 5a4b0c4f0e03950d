package kafka

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func TestMetadataWaitsBrieflyForTheSuccessorOfAnExitedLeader(t *testing.T) {
	for name, c := range map[string]struct {
		exited, leader core.NodeID
		wait           int64
	}{
		"a follower exits":      {3, 2, 0},
		"a follower takes over": {2, 3, failoverWaitMax / 10},
		"nobody takes over":     {2, 2, failoverWaitMax},
	} {
		t.Run(name, func(t *testing.T) {
			for selection := range 3 {
				b := newRackedBench(t, 2)
				topic := b.view.topics[0]
				topics := [][]kmsg.MetadataRequestTopic{nil, {{Topic: &topic.Name}}, {{TopicID: topic.ID}}}[selection]
				b.reactor.laggingUntil = math.MaxInt64 // the fake shard does not report lag
				b.views.SetConnected(c.exited, false, b.clock.now)
				b.receive(request(1, &kmsg.MetadataRequest{Version: 12, Topics: topics}))
				if waits := len(b.socket.sent) == 0; waits != (c.wait > 0) {
					t.Fatalf("the request for %v waits: %v", topics, waits)
				}
				topic.Partitions[0].Leader = c.leader
				b.clock.now += c.wait
				b.reactor.Tick()
				if got := next(b, 1, 12, kmsg.NewPtrMetadataResponse()).Topics[0].Partitions[0].Leader; got != int32(c.leader) {
					t.Errorf("the request for %v gets the leader %d, want %d", topics, got, c.leader)
				}
			}
		})
	}
}

func TestMetadataWaitsWhileAnotherSessionAsksAllNodes(t *testing.T) {
	for _, disconnects := range []bool{false, true} {
		b := newRackedBench(t, 2)
		b.receive(request(1, &kmsg.MetadataRequest{Version: 12}))
		refresh, _ := b.link.Requests.Pop()
		first := b.socket
		b.open()
		if b.receive(request(2, &kmsg.MetadataRequest{Version: 12})); len(b.socket.sent) > 0 {
			t.Fatal("the second request did not wait")
		}
		if disconnects {
			first.Close()
			b.clock.now += laggingWaitMax
			b.reactor.Tick()
		} else {
			b.handleResponse(&refresh, mail.Response{Kind: mail.ResponseError, Err: errShuttingDown})
			b.reactor.Turn()
		}
		next(b, 2, 12, kmsg.NewPtrMetadataResponse())
	}
}

func TestMetadataStopsWaitingWhenTheLeaderReconnects(t *testing.T) {
	b := newRackedBench(t, 2)
	b.reactor.laggingUntil = math.MaxInt64
	b.views.SetConnected(2, false, b.clock.now)
	b.views.SetConnected(3, true, b.clock.now)
	if b.receive(request(1, &kmsg.MetadataRequest{Version: 12})); len(b.socket.sent) > 0 {
		t.Fatal("the request did not wait")
	}
	b.views.SetConnected(2, true, b.clock.now)
	b.reactor.Tick()
	next(b, 1, 12, kmsg.NewPtrMetadataResponse())
}
