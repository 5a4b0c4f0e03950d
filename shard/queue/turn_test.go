package queue_test

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// turns grants a worker credit for size records, credits times in a row. It returns how many
// records the worker gets from each partition.
func turns(w *shardtest.Worker, credits int, size uint32) map[core.PartitionID]int {
	w.N.T.Helper()
	got := map[core.PartitionID]int{}
	for range credits {
		r := w.Request(mail.RequestLeaseCredit)
		r.Records = size
		w.N.Send(&r)
		for range 2 {
			w.N.RunUntilIdle()
			responses := w.N.Responses()
			for _, a := range responses {
				if a.Kind == mail.ResponseLeased && a.Err == nil && a.Conn == w.Conn {
					got[a.Partition] += int(a.Body.(*mail.Leased).Records)
				}
			}
			w.Take(responses)
		}
	}
	return got
}

// Partitions share a member's credit round-robin, however small it is. One with a backlog does not
// starve the others or their retries.
func TestPartitionsTakeTurns(t *testing.T) {
	const partitions, credits, window = 4, 40, 1000
	for _, members := range []uint32{1, 2} {
		for _, size := range []uint32{1, 3, 64} {
			n := shardtest.New(t, 1)
			topic := n.Create("jobs", partitions, "queue.window.max", fmt.Sprint(window))
			var workers []*shardtest.Worker
			for slot := range members {
				workers = append(workers, n.Worker(topic.Partitions[0].ID, slot+1))
			}
			for _, p := range topic.Partitions {
				for range 60 {
					r := n.ProduceRequest(p.ID, shardtest.BatchSpec{Records: 100, Value: 10,
						Producer: -1})
					n.Send(&r)
				}
				n.RunUntilIdle()
				n.Responses()
				for _, w := range workers {
					w.ID = p.ID
					w.Lease(0)
				}
			}
			got := map[core.PartitionID]int{}
			for range credits {
				for _, w := range workers {
					for id, records := range turns(w, 1, size) {
						got[id] += records
					}
				}
			}
			even := credits * int(size*members) / partitions
			for _, p := range topic.Partitions {
				if got[p.ID] < min(even, window)*2/3 {
					t.Errorf("%d members, credits of %d: partition %d gave %d records, and even were %d: %v",
						members, size, p.ID, got[p.ID], even, got)
				}
			}
		}
	}
}
