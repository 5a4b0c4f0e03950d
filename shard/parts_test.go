package shard_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
	"github.com/pulsemq/pulsemq/shard/shardtest/counter"
)

// In a cluster, the lost write ends the leader's epoch, so this also tests a failover.
func TestANewPartNeedsOnlyItsRegistration(t *testing.T) {
	shard.RegisterCounter(t)

	n := shardtest.NewWithStore(t, segment.Options{StateBytes: 1 << 20})
	id := n.Create("t", 1).Partitions[0].ID
	request := mail.Request{Kind: counter.RequestIncrement, Partition: id, LeaderEpoch: -1}
	value := uint64(0)
	increment := func(after string) {
		t.Helper()
		if a := n.One(request); a.Err != nil || a.Body != value+1 {
			t.Fatalf("after %s, the counter goes from %d to %v: %v", after, value, a.Body, a.Err)
		}
		value++
	}
	increment("its creation")
	increment("an increment")
	shardtest.PowerLoss(n)
	increment("a replay")

	written := n.Owner(id).Snapshot().Store.StatesWritten
	shardtest.ProduceN(n, id, 3, 1, 700<<10)
	for range 5 {
		n.Clock.Advance(time.Second)
		n.RunUntilIdle()
	}
	if n.Owner(id).Snapshot().Store.StatesWritten == written {
		t.Fatal("no state file was written")
	}
	shardtest.PowerLoss(n)
	increment("loading a state file")

	epoch := n.Owner(id).Parts(id).LeaderEpoch()
	if responses := n.LoseWrite(id, request); len(responses) != 1 || responses[0].Err == nil ||
		!responses[0].Err.Retriable() {
		t.Fatalf("a lost increment gets %+v, want a retriable error", responses)
	}
	if now := n.Owner(id).Parts(id).LeaderEpoch(); now <= epoch {
		t.Errorf("the leader epoch went from %d to %d, want a higher one", epoch, now)
	}
	increment("a lost write")
}

func TestANewPartGetsBatchesAndMessages(t *testing.T) {
	shard.RegisterCounter(t)
	n := shardtest.New(t, 2)
	id := n.Create("t", 1).Partitions[0].ID
	wantOffsets := func(when string, want uint32) {
		t.Helper()
		var call rpc
		n.Machines[1-n.Owner(id).Options.Shard].SendRPC(&call.RPC, &call,
			&mail.Message{Kind: counter.MessageOffsets, Partition: id, To: n.Owner(id).Address()})
		if n.RunUntilIdle(); call.response.Records != want {
			t.Fatalf("%s, the part has counted %d offsets (%v), want %d", when, call.response.Records,
				call.response.Code, want)
		}
	}
	shardtest.ProduceN(n, id, 2, 3, 10)
	wantOffsets("after plain batches", 6)
	producer := n.NewTransactionalProducer("app")
	producer.Produce(id, 4)
	producer.Commit()
	wantOffsets("after a transaction", 10)
	shardtest.PowerLoss(n)
	wantOffsets("after a replay", 10)
}

// rpc keeps the response to an RPC.
type rpc struct {
	port.RPC
	response mail.Message
}

func (r *rpc) OnResponse(response *mail.Message) { r.response = *response }

func TestANewPartHoldsBackRetentionAndReportsItsMemory(t *testing.T) {
	shard.RegisterCounter(t)
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "retention.ms", "10m").Partitions[0].ID
	for increments := 1; increments <= 2; increments++ {
		shardtest.ProduceN(n, id, 3, 1, 10)
		if a := n.One(mail.Request{Kind: counter.RequestIncrement, Partition: id, LeaderEpoch: -1}); a.Err != nil {
			t.Fatal(a.Err)
		}
		p := n.Owner(id).Parts(id)
		held := p.Replica.LogEndOffset()
		shardtest.ProduceN(n, id, 2, 1, 10)
		for range 120 {
			n.Clock.Advance(10 * time.Second)
			n.RunUntilIdle()
		}
		if start := p.Replica.LogStartOffset(); start != held {
			t.Errorf("the log starts at %d after the retention time, want %d", start, held)
		}
		// The committed state and the serving copy each have an instance.
		if used, want := n.Owner(id).Ledger.Used(ledger.Groups), 2*increments*counter.IncrementBytes; used != want {
			t.Errorf("the part is counted with %d bytes, want %d", used, want)
		}
	}
}
