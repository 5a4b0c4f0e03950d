package kafka

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func setRetention(topics ...string) *kmsg.IncrementalAlterConfigsRequest {
	m := &kmsg.IncrementalAlterConfigsRequest{}
	for _, topic := range topics {
		m.Resources = append(m.Resources, kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("60000")}}})
	}
	return m
}

// pause is a suspension of the node. The request arrives during it.
type pause struct {
	length      time.Duration
	ticksBefore int // of the reactor; it has none if the node has just started
	ticksAfter  int // before the reactor reads the request
	ticksLater  int // before the first response from the metadata shard
}

// overtake sends a request at metadata epoch 7 to a node that has just been paused, and lets each of its changes wait at the
// metadata shard. Another command changes the same subjects at epoch 9. It returns the response's error codes, and how many
// changes took effect.
func overtake(t *testing.T, paused pause, wait time.Duration, topics ...string) (codes []code, applied int) {
	b := newBench(t)
	b.view.topics = append(b.view.topics, testTopic(2, "refunds", 32, 1), testTopic(3, "returns", 48, 1))
	b.view.epoch = 7
	b.open() // a session starts with the current epoch
	tick := func(times int) {
		for range times {
			b.clock.now += int64(100 * time.Millisecond)
			b.reactor.Tick()
		}
	}
	tick(paused.ticksBefore)
	b.clock.now += int64(paused.length)
	tick(paused.ticksAfter)
	b.receive(request(9, setRetention(topics...)))
	tick(paused.ticksLater)
	b.view.epoch = 9
	for q, ok := b.link.Requests.Pop(); ok; q, ok = b.link.Requests.Pop() {
		b.clock.now += int64(wait)
		a := mail.Response{Kind: mail.ResponseAdmin, Body: &proto.AlterTopicResponse{}}
		if seen := q.Body.(*proto.AlterTopicRequest).MetadataEpoch; seen != 0 && seen < 9 {
			a = mail.Response{Kind: mail.ResponseError, Err: &proto.Error{Code: proto.CodeStaleEpoch, Limit: 9}}
		} else {
			applied++
		}
		b.handleResponse(&q, a)
		b.reactor.Turn()
	}
	for _, r := range next(b, 9, 0, &kmsg.IncrementalAlterConfigsResponse{}).Resources {
		codes = append(codes, code(r.ErrorCode))
	}
	return codes, applied
}

func TestALateChangeDoesNotOverrideANewerOne(t *testing.T) {
	codes, applied := overtake(t, pause{}, 20*time.Second, "orders", "refunds", "returns") // the third is sent after the wait
	if want := slices.Repeat([]code{codeRequestTimedOut}, 3); applied != 0 || !slices.Equal(codes, want) {
		t.Errorf("%d changes took effect with the errors %v, want none and %v", applied, codes, want)
	}
}

func TestAChangeThatWaitedInAPausedNodeIsLate(t *testing.T) {
	for _, before := range []int{0, 1, 100} {
		for _, after := range []int{0, 1, 2} {
			for _, later := range []int{0, 1, 20} {
				paused := pause{length: 6 * time.Second, ticksBefore: before, ticksAfter: after, ticksLater: later}
				if codes, applied := overtake(t, paused, 0, "orders"); applied != 0 || codes[0] != codeRequestTimedOut {
					t.Errorf("%+v: %d changes took effect with the errors %v, want none and a timeout", paused, applied, codes)
				}
			}
		}
	}
}

func TestConcurrentChangesAllTakeEffect(t *testing.T) {
	codes, applied := overtake(t, pause{ticksBefore: 100}, 1500*time.Millisecond, "orders", "refunds", "returns")
	if applied != 3 || !slices.Equal(codes, make([]code, 3)) {
		t.Errorf("%d changes took effect with the errors %v, want 3 and no errors", applied, codes)
	}
}
