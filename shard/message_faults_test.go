package shard_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Despite lost, duplicated and late messages, a topic becomes visible once every shard has its
// partitions, and a deleted topic stays deleted on every shard.
func TestTopicsWithFaultyMessages(t *testing.T) {
	// Almost half of all attempts lose the request or its response. The default timeout allows only
	// ten attempts, and among these hundreds of RPCs, one can be that unlucky.
	const timeoutMillis = 120_000
	for seed := range uint64(20) {
		n := shardtest.New(t, 3)
		n.Faults = shardtest.NewFaults(seed)
		admin := func(body any) {
			if a := n.AskLossy(mail.Request{Kind: mail.RequestAdmin, Body: body}); a.Err != nil {
				t.Fatalf("seed %d: %v", seed, a.Err)
			}
			if shardtest.Clustered() {
				n.Until("the activation of the new leaders", n.LeadersActive)
			}
			n.Replay()
			partitions := 0
			n.View.TopicsAfter("", func(topic *core.Topic) bool {
				for _, at := range topic.Partitions {
					partitions++
					p := n.Owner(at.ID).Partitions()[at.ID]
					if p == nil {
						t.Fatalf("seed %d: a partition of %s is shown and not there", seed,
							topic.Name)
					}
					if p.Topic.Config.MessageBytesMax != topic.Config.MessageBytesMax {
						t.Errorf("seed %d: a partition of %s has old settings", seed, topic.Name)
					}
				}
				return true
			})
			for _, m := range n.Machines {
				partitions -= len(m.Partitions())
				if m.PendingRPCs() != 0 {
					t.Errorf("seed %d: %d questions wait", seed, m.PendingRPCs())
				}
			}
			if partitions != 0 {
				t.Errorf("seed %d: shards have %d partitions too many", seed, -partitions)
			}
		}
		admin(&proto.CreateTopicRequest{Name: "a", Partitions: 12, TimeoutMs: timeoutMillis})
		admin(&proto.AlterTopicRequest{Name: "a", Partitions: 20, TimeoutMs: timeoutMillis,
			Set: []proto.TopicConfig{{Key: "max.message.bytes", Value: "5000"}}})
		admin(&proto.DeleteTopicRequest{Name: "a", TimeoutMs: timeoutMillis})
		admin(&proto.CreateTopicRequest{Name: "a", Partitions: 5, TimeoutMs: timeoutMillis})
		if n.Faults.Lost == 0 {
			t.Errorf("seed %d: no message was lost", seed)
		}
	}
}
