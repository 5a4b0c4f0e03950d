package coordinator_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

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

// diskRoundTime is how long each disk operation takes in a timedNode.
const diskRoundTime = 500 * time.Microsecond

// timedNode is a node whose disk operations all take the same time, and whose clients take none.
type timedNode struct {
	*shardtest.Node
	rounds int // disk operations that have completed one after another
}

// await sends requests in parallel, and returns their responses. Work that the responses do not need
// stays in flight.
func (n *timedNode) await(requests ...mail.Request) (responses []mail.Response) {
	n.T.Helper()
	n.Held = true
	for i := range requests {
		n.Send(&requests[i])
	}
	for range 100 {
		n.RunUntilIdle()
		for _, a := range n.Responses() {
			if a.Err != nil {
				n.T.Fatal(a.Err)
			}
			responses = append(responses, a)
		}
		if len(responses) == len(requests) {
			return responses
		}
		n.round()
	}
	n.T.Fatal("no response after 100 disk operations")
	return nil
}

func (n *timedNode) round() {
	n.rounds++
	n.Clock.Advance(diskRoundTime)
	for i, disk := range n.Disks {
		n.Machines[i].Tick()
		disk.Reap(n.Machines[i])
	}
}

// rest lets the disks become idle.
func (n *timedNode) rest() {
	for range 20 {
		n.round()
		n.RunUntilIdle()
	}
}

// awaitMarker returns how many disk operations it takes until a partition's records are readable.
func (n *timedNode) awaitMarker(id core.PartitionID) int {
	n.T.Helper()
	start := n.rounds
	for p := n.Owner(id).Parts(id); p.StableOffset() < p.HighWatermark(); n.RunUntilIdle() {
		if n.round(); n.rounds > start+100 {
			n.T.Fatal("the transaction is not readable after 100 disk operations")
		}
	}
	return n.rounds - start
}

// fsyncCase is a kind of transaction with one record.
type fsyncCase struct {
	client string // SDK, KIP-890 or older Kafka
	input  string // what else it commits: nothing, an offset or a job
	fsyncs int
}

// timedClient runs the transactions of an fsyncCase.
type timedClient struct {
	fsyncCase
	n             *timedNode
	p             *shardtest.TransactionalProducer
	source        *core.Topic
	output        core.PartitionID
	worker        *shardtest.Worker
	owner, offset int64
	plain         int // disk operations of a plain write
}

func newTimedClient(t *testing.T, c fsyncCase, shards int) *timedClient {
	n := &timedNode{Node: shardtest.New(t, shards)}
	k := &timedClient{fsyncCase: c, n: n, source: n.Create("source", 1)}
	source, outputs := k.source.Partitions[0].ID, n.Create("output", 2).Partitions
	if k.p = n.NewTransactionalProducer("a"); c.client != "SDK" {
		k.p = n.NewKafkaTransactionalProducer("a")
	}
	if k.output = outputs[0].ID; n.Owner(k.output) == n.Owner(k.p.Coordinator()) {
		k.output = outputs[1].ID // on another shard, if there is one
	}
	if c.input == "an offset" {
		n.Groups()
	}
	shardtest.ProduceN(n.Node, source, 1, 20, 1)
	switch {
	case c.input == "a job":
		k.worker = n.Worker(source, 1)
		k.worker.Lease(0)
		k.worker.Credit(20)
	case c.input == "an offset" && c.client == "SDK":
		k.owner = n.Join("g", "a", "", "source").Assignment.Topics[0].Partitions[0].OwnerEpoch
		n.Own(source, "g", k.owner)
	}
	k.transact() // the first write to a log costs more
	n.rest()
	start := n.rounds
	n.await(n.ProduceRequest(k.output, shardtest.BatchSpec{Records: 1, Value: 10, Producer: -1}))
	k.plain = n.rounds - start
	return k
}

// transact runs a transaction, and returns how many disk operations it waited for.
func (k *timedClient) transact() int {
	n, p, older := k.n, k.p, k.client == "older Kafka"
	n.T.Helper()
	start := n.rounds
	if older {
		k.command(mail.TransactionCommand{Op: mail.TransactionAdd, Partitions: []core.PartitionID{k.output}})
	}
	write := p.ProduceRequest(k.output, shardtest.BatchSpec{Records: 1, Value: 10})
	k.offset++
	switch {
	case k.input == "a job":
		settle := k.worker.Request(mail.RequestSettle)
		settle.ID, settle.Body = 0, &mail.Settle{Group: "g", Member: k.worker.Name, Transaction: p.Current(),
			Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementAck, 1, k.offset-1, k.offset)}}
		n.await(write, settle)
	case k.input == "an offset" && k.client == "SDK":
		n.await(write, mail.Request{Kind: mail.RequestGroupOffset, Partition: k.source.Partitions[0].ID,
			LeaderEpoch: -1, Body: &mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: k.owner,
				Offset: k.offset, Transaction: p.Current()}})
	case k.input == "an offset": // Kafka's clients may send records and offsets one after the other
		n.await(write)
		if older {
			k.command(mail.TransactionCommand{Op: mail.TransactionAdd}) // AddOffsetsToTxn
		}
		k.commitKafkaOffset()
	default:
		n.await(write)
	}
	k.command(mail.TransactionCommand{Op: mail.TransactionEnd, Commit: true, NewEpoch: !older})
	return n.rounds - start
}

func (k *timedClient) command(c mail.TransactionCommand) {
	k.n.T.Helper()
	if err := k.p.TakeResult(k.n.await(k.p.CommandRequest(c))[0]); err != nil {
		k.n.T.Fatal(err)
	}
}

func (k *timedClient) commitKafkaOffset() {
	k.n.T.Helper()
	commit := &mail.GroupOffsets{Op: mail.OffsetsCommit, Generation: -1, Transaction: k.p.Current(),
		Origin:  mail.Origin{Node: 1, Connection: 2},
		Offsets: []mail.GroupOffset{{Topic: k.source, Offset: k.offset}}}
	r := k.n.GroupRequest("g", nil)
	r.Body.(*mail.GroupCommand).Kafka = &mail.KafkaCommand{Group: "g", Request: commit}
	if k.n.await(r); commit.Offsets[0].Code != proto.CodeNone || commit.Offsets[0].RejectCode != 0 {
		k.n.T.Fatalf("committing an offset: %+v", commit.Offsets[0])
	}
}

func (k *timedClient) expectFsyncs(what string, rounds, want int) {
	k.n.T.Helper()
	if rounds != want*k.plain {
		k.n.T.Errorf("%s waited for %d disk operations, want %d times the %d of a plain write",
			what, rounds, want, k.plain)
	}
}

func TestSequentialFsyncsOfATransaction(t *testing.T) {
	for _, c := range []fsyncCase{
		{"SDK", "nothing", 2}, {"SDK", "an offset", 2}, {"SDK", "a job", 2},
		{"KIP-890", "nothing", 2}, {"KIP-890", "an offset", 3},
		{"older Kafka", "nothing", 3}, {"older Kafka", "an offset", 4},
	} {
		for shards := 1; shards <= 2; shards++ {
			t.Run(fmt.Sprintf("%s with %s on %d shards", c.client, c.input, shards), func(t *testing.T) {
				k := newTimedClient(t, c, shards)
				for range 2 {
					k.n.rest()
					k.expectFsyncs("a lone transaction", k.transact(), c.fsyncs)
					k.expectFsyncs("its consumer", k.n.awaitMarker(k.output), 1)
				}

				// The first write may have to wait for the fsync of the previous transaction's markers.
				for range 4 {
					if rounds, limit := k.transact(), (c.fsyncs+1)*k.plain; rounds > limit {
						t.Errorf("a transaction right after another waited for %d disk operations, want at most %d",
							rounds, limit)
					}
				}
			})
		}
	}
}

// The first join must not start an fsync that the joins from other shards then wait behind.
func TestJoinsFromSeveralShardsShareAnFsync(t *testing.T) {
	const shards = 3
	n := &timedNode{Node: shardtest.New(t, shards)}
	partitions := n.Create("t", shards).Partitions // one is on the coordinator's shard
	k := &timedClient{n: n}
	transact := func(partitions []core.TopicPartition) int {
		n.rest()
		start := n.rounds
		var writes []mail.Request
		for _, p := range partitions {
			writes = append(writes, k.p.ProduceRequest(p.ID, shardtest.BatchSpec{Records: 1, Value: 10}))
		}
		n.await(writes...)
		k.command(mail.TransactionCommand{Op: mail.TransactionEnd, Commit: true, NewEpoch: true})
		return n.rounds - start
	}
	for name, seen := "a", map[core.ShardID]bool{}; len(seen) < shards; name += "a" {
		n.Held = false
		k.p = n.NewTransactionalProducer(name)
		home := core.ShardOf(k.p.Coordinator(), shards)
		seen[home] = true
		for size := shards; size > 0; size-- {
			transact(partitions[:size]) // it must also commit if an expected join never comes
			if rounds := transact(partitions[:size]); rounds != 2 {
				t.Errorf("with the coordinator on shard %d, %d writes waited for %d disk operations, want 2", home, size, rounds)
			}
		}
	}
}
