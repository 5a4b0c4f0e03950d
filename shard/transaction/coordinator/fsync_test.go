package coordinator_test

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// diskRounds sends a request and returns its response, and how many disk operations had to complete
// one after another before it. Work that the response does not need stays in flight.
func diskRounds(n *shardtest.Node, r mail.Request) (a mail.Answer, rounds int) {
	n.T.Helper()
	n.Held = true
	for n.Send(&r); rounds < 100; rounds++ {
		n.RunUntilIdle()
		if answers := n.Answers(); len(answers) > 0 {
			if a = answers[0]; a.Err != nil {
				n.T.Fatal(a.Err)
			}
			return a, rounds
		}
		for i, disk := range n.Disks {
			disk.Reap(n.Machines[i])
		}
	}
	n.T.Fatal("no response after 100 disk operations")
	return a, rounds
}

// On one shard, a write and its join must reach the journal in the same turn, and share an fsync.
func TestAJoinOnTheSameShardIsLoggedWithItsWrite(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	p := n.NewTransactionalProducer("a")
	p.Produce(id, 1) // the first write to a log costs more
	p.Commit()
	log := &n.Machines[0].Parts(p.Coordinator()).Replica
	before := log.LastIndex()
	n.Send(new(p.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: 10})))
	if n.Turn(); log.LastIndex() != before+1 {
		t.Errorf("the coordinator appended %d frames in the turn of the write, want 1", log.LastIndex()-before)
	}
}

func TestSequentialFsyncsOfATransaction(t *testing.T) {
	for shards := 1; shards <= 2; shards++ {
		for client, want := range map[string]int{"SDK": 2, "KIP-890": 2, "older Kafka": 3} {
			t.Run(fmt.Sprintf("%s on %d shards", client, shards), func(t *testing.T) {
				n := shardtest.New(t, shards)
				partitions := n.Create("t", 2).Partitions
				p := n.NewTransactionalProducer("a")
				if client != "SDK" {
					p = n.NewKafkaTransactionalProducer("a")
				}
				id := partitions[0].ID
				if n.Owner(id) == n.Owner(p.Coordinator()) { // use another shard if there is one
					id = partitions[1].ID
				}
				p.Produce(id, 1) // the first write to a log costs more
				p.Commit()
				_, plain := diskRounds(n, n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: 10, Producer: -1}))

				for i := range 3 {
					n.Held = false
					n.RunUntilIdle()
					total := 0
					step := func(r mail.Request) mail.Answer {
						a, rounds := diskRounds(n, r)
						total += rounds
						return a
					}
					if client == "older Kafka" {
						step(p.CommandRequest(mail.TransactionCommand{Op: mail.TransactionAdd, Partitions: []core.PartitionID{id}}))
					}
					step(p.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: 10}))
					end := mail.TransactionCommand{Op: mail.TransactionEnd, Commit: true, NewEpoch: client != "older Kafka"}
					if err := step(p.CommandRequest(end)).Body.(*mail.TransactionResult).Err; err != nil {
						t.Fatal(err)
					}
					if total != want*plain {
						t.Errorf("transaction %d waited for %d disk operations, want %d times the %d of a plain write",
							i, total, want, plain)
					}
					n.Held = false
					if err := p.Command(end); err != nil { // a retry, from which p learns the next epoch
						t.Fatal(err)
					}
					if part := n.Owner(id).Parts(id); part.StableOffset() != part.HighWatermark() {
						t.Fatalf("transaction %d is not readable", i)
					}
				}
			})
		}
	}
}
