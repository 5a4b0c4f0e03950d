package shard_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// growth is a kind of state that clients can add to a partition until they reach a limit.
type growth struct {
	name     string
	limit    func() func(*port.Options)
	settings []string
	// begin returns a function that adds some state, and reports whether there was room for it.
	begin func(n *shardtest.Node, id core.PartitionID) (add func() bool)
}

func limitShards(bytes int64) func() func(*port.Options) {
	return func() func(*port.Options) { return func(o *port.Options) { o.MemoryBytes = bytes } }
}

func limitNode() func(*port.Options) { return shardtest.LimitState(1<<20, nil) }

var growths = []growth{
	{"message IDs", limitShards(80_000), []string{"dedup.window.ms", "1d"}, addIDs},
	{"memory for message IDs", limitNode, []string{"dedup.window.ms", "1d"}, addIDs},
	{"waiting jobs", limitShards(128_000), []string{"queue.window.max", "20"}, addRetries},
	{"memory for jobs", limitNode, []string{"queue.window.max", "100"}, addRetries},
	{"producers", limitNode, nil, func(n *shardtest.Node, id core.PartitionID) func() bool {
		producer := 0
		return func() bool { producer++; return produceAs(n, id, producer, 0).Err == nil }
	}},
	{"open transactions", limitNode, nil, func(n *shardtest.Node, id core.PartitionID) func() bool {
		transaction := 0
		return func() bool {
			transaction++
			p := n.NewKafkaTransactionalProducer(fmt.Sprint(id, "-", transaction))
			return n.One(p.ProduceRequest(id, shardtest.BatchSpec{Records: 1})).Err == nil
		}
	}},
	{"committed offsets", limitNode, nil, func(n *shardtest.Node, id core.PartitionID) func() bool {
		group := 0
		return func() bool {
			group++
			_, err := n.CommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetOwn, Group: fmt.Sprint(group), Owner: 1})
			return err == nil
		}
	}},
}

func addIDs(n *shardtest.Node, id core.PartitionID) func() bool {
	ids, next := make([]proto.Attributes, 10), 0
	return func() bool {
		for i := range ids {
			ids[i].ID, next = fmt.Append(nil, next), next+1
		}
		return n.ProduceAttributes(id, ids...).Err == nil
	}
}

// addRetries adds jobs that wait an hour for their second attempt.
func addRetries(n *shardtest.Node, id core.PartitionID) func() bool {
	const jobs = 20
	w := n.Worker(id, uint32(id))
	w.Lease(0)
	return func() bool {
		n.Send(new(n.ProduceRequest(id, shardtest.BatchSpec{Records: jobs, Producer: -1})))
		w.RunUntilIdle()
		got := w.Credit(jobs)
		if len(got) > 0 {
			retry := shardtest.Outcome(proto.SettlementNack, 1, got[0].Offset, got[len(got)-1].Offset+1)
			retry.DelayMs = uint32(time.Hour.Milliseconds())
			w.MustSettle(retry)
		}
		return len(got) == jobs
	}
}

// growingPair is a topic whose two partitions start on different shards.
type growingPair struct {
	*shardtest.Node
	ids  [2]core.PartitionID
	adds [2]func() bool
}

func newGrowingPair(t *testing.T, g growth) *growingPair {
	p := &growingPair{Node: shardtest.New(t, 2, g.limit())}
	p.AllowMoves()
	for i, partition := range p.Create("t", 2, g.settings...).Partitions {
		p.ids[i], p.adds[i] = partition.ID, g.begin(p.Node, partition.ID)
	}
	return p
}

// grow adds to both partitions, and returns how often that worked. The shards count their state now and then.
func (p *growingPair) grow(stepsMax int) (steps int) {
	for ; steps < stepsMax && p.adds[0]() && p.adds[1](); steps++ {
		p.Clock.Advance(100 * time.Millisecond)
		p.RunUntilIdle()
	}
	return steps
}

func (p *growingPair) moveTogether() bool {
	return p.MovePartition(p.ids[0], p.Owner(p.ids[1]).Options.Shard)
}

func TestAMoveLeavesPartitionsTheRoomThatTheyHad(t *testing.T) {
	for _, g := range growths {
		t.Run(g.name, func(t *testing.T) {
			const stepsMax = 5000
			room := newGrowingPair(t, g).grow(stepsMax)
			if room < 20 || room == stepsMax {
				t.Fatalf("the partitions reach their limit after %d steps", room)
			}
			p := newGrowingPair(t, g)
			before := p.grow(room * 3 / 4)
			if !p.moveTogether() {
				t.Fatal("the partition did not move")
			}
			if after := p.grow(stepsMax); before+after < room*9/10 || before+after > room*11/10 {
				t.Errorf("the partitions grew by %d steps before the move and %d after it, want about %d in all", before, after, room)
			}
		})
	}
}

// Each shard has some memory of its own for each kind of state, and a full node has no other.
func TestAFullNodeMovesNoPartition(t *testing.T) {
	p := newGrowingPair(t, growths[1])
	p.grow(5000)
	for p.adds[0]() || p.adds[1]() {
	}
	log := captureLog(p.Node)
	if p.moveTogether() {
		t.Fatal("the partition has moved")
	}
	if text := log.String(); !strings.Contains(text, "canceled a partition's move") || !strings.Contains(text, "memory") {
		t.Errorf("the log has %q, want the canceled move and its reason", text)
	}
	p.Clock.Advance(25 * time.Hour)
	if p.RunUntilIdle(); !p.moveTogether() {
		t.Error("the partition did not move after its IDs had expired")
	}
}

// A shard takes its memory for tiered storage from the memory for state, once it has a tiered partition.
func TestATieredPartitionMovesOnlyToAShardWithMemoryForTiering(t *testing.T) {
	const state, tiering = 1 << 20, 5 << 17
	for _, c := range []struct {
		name            string
		partitions, ids int
		moves           bool
	}{
		{"the shard already has it", 2, 0, true},
		{"there is room for it", 1, 0, true},
		{"message IDs are using it", 1, 4000, false},
	} {
		memory := ledger.NewStateMemory(&core.MemoryPlan{State: state, Tiering: tiering, TieringInState: tiering}, 2, nil)
		n := shardtest.New(t, 2, func(o *port.Options) { o.StateMemory = memory })
		n.AllowMoves()
		id := n.Create("tiered", uint32(c.partitions), "remote.storage.enable", "true").Partitions[0].ID
		if shardtest.Clustered() { // a leader keeps two copies of each ID
			c.ids /= 2
		}
		produceIDs(n, n.Create("ids", 1, "dedup.window.ms", "1d").Partitions[0].ID, 0, c.ids)
		n.Clock.Advance(2 * time.Second)
		n.RunUntilIdle()
		if moved := n.MovePartition(id, 1-n.Owner(id).Options.Shard); moved != c.moves {
			t.Errorf("%s: moved is %v with %d bytes free, want %v", c.name, moved, memory.Free(), c.moves)
		}
	}
}

func captureLog(n *shardtest.Node) *strings.Builder {
	log := new(strings.Builder)
	for _, m := range n.Machines {
		m.Ports.Log = slog.New(slog.NewTextHandler(log, nil))
	}
	return log
}

// Only the message that starts a partition on its new shard may leave it uncounted, which takes one turn.
func TestAMovingPartitionsStateIsCountedOnce(t *testing.T) {
	for _, g := range growths {
		t.Run(g.name, func(t *testing.T) {
			p := newGrowingPair(t, g)
			p.grow(20)
			p.Clock.Advance(2 * time.Second)
			p.RunUntilIdle()
			usage := func() (bytes int, jobs int64) {
				for _, m := range p.Machines {
					for _, kind := range []ledger.StateKind{ledger.MessageIDs, ledger.Producers, ledger.Transactions, ledger.Groups, ledger.Jobs} {
						bytes += m.Ledger.Used(kind)
					}
				}
				return bytes, p.Machines[0].Ports.Usage.Jobs.Load()
			}
			wantBytes, wantJobs := usage()
			uncounted, old := 0, p.Owner(p.ids[0])
			moveByTurns(p.Node, p.ids[0], func(turn func()) {
				if old.InTransit != 0 {
					p.Clock.Advance(time.Second) // the shards count their state
				}
				turn()
				if bytes, jobs := usage(); bytes > wantBytes*11/10 || jobs > wantJobs {
					t.Fatalf("the node counts %d bytes and %d jobs, want %d and %d", bytes, jobs, wantBytes, wantJobs)
				} else if bytes < wantBytes*9/10 || jobs < wantJobs {
					uncounted++
				}
			})
			if uncounted > 1 {
				t.Errorf("the partition was not counted for %d turns", uncounted)
			}
		})
	}
}
