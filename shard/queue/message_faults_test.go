package queue_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/window"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Despite lost, duplicated and late messages, each record is dead-lettered once.
func TestDeadLettersWithFaultyMessages(t *testing.T) {
	for seed := range uint64(20) {
		n := shardtest.New(t, 3)
		dead := n.Create("dead", 2)
		topic := n.Create("t", 4, "dead.letter.topic", "dead")
		n.Faults = shardtest.NewFaults(seed)
		sources := make([]*fakeSource, len(topic.Partitions))
		for i, p := range topic.Partitions {
			fill(n, p.ID, 6, 10, proto.CodecNone)
			sources[i] = deadLetteringWindow(n, p.ID, window.New(0, uint64(i)))
			sources[i].die(ascending(0, 20)...)
		}
		for _, upTo := range []int{20, 40} {
			n.Until("the last letter", func() bool {
				return !slices.ContainsFunc(sources, func(d *fakeSource) bool {
					return d.laidOps < upTo
				})
			})
			n.Replay()
			for _, d := range sources {
				if d.apply(); upTo == 20 {
					d.die(ascending(20, 40)...)
				}
			}
		}
		n.Replay()
		for i, p := range topic.Partitions {
			if got := deadLetters(n, dead.Partitions[i%2].ID, p.ID); !slices.Equal(got,
				ascending(0, 40)) {
				t.Errorf("seed %d, partition %d: letters of %v", seed, i, got)
			}
		}
		for i, m := range n.Machines {
			if held := fmt.Sprint(m.PendingRPCs(), m.Memory.Pending, m.Memory.Responses,
				m.Parts(0).Queues.DeadLetterWriters().Active()); held != "0 0 0 0" {
				t.Errorf("seed %d: shard %d holds %s", seed, i, held)
			}
		}
	}
}
