package admin

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// publishedSnapshot is a shard's newest snapshot, as its loop would publish it.
type publishedSnapshot struct{ *shard.Snapshot }

func (s *publishedSnapshot) ShardSample() *ShardSample { return &ShardSample{Snapshot: s.Snapshot} }

// scrapedNode is a node whose shards take their snapshots at different moments.
type scrapedNode struct {
	*shardtest.Node
	metrics   *Metrics
	published []*publishedSnapshot
	counters  map[string]float64 // of the last scrape
	values    map[string]float64 // of all series of the last scrape
	// inTransit is the label of the counters that may disappear, because all of their partitions are between shards.
	inTransit string
}

func newScrapedNode(t *testing.T, shards int) *scrapedNode {
	n := &scrapedNode{Node: shardtest.New(t, shards)}
	n.AllowMoves()
	o := MetricsOptions{PerTopic: true}
	for i, m := range n.Machines {
		n.published = append(n.published, &publishedSnapshot{m.Snapshot()})
		o.Shards = append(o.Shards, n.published[i])
	}
	n.metrics = NewMetrics(o)
	return n
}

func (n *scrapedNode) publish(shard int) {
	n.Clock.Advance(time.Microsecond)
	n.Machines[shard].ReadClock()
	n.published[shard].Snapshot = n.Machines[shard].Snapshot()
}

func (n *scrapedNode) scrapeFresh() {
	n.T.Helper()
	for shard := range n.published {
		n.publish(shard)
	}
	n.scrape()
}

// scrape fails the test if a series is listed twice, or if a counter has fallen or disappeared.
func (n *scrapedNode) scrape() {
	n.T.Helper()
	var text strings.Builder
	if err := n.metrics.Write(&text); err != nil {
		n.T.Fatal(err)
	}
	counters, values, isCounter := map[string]float64{}, map[string]float64{}, false
	for line := range strings.Lines(text.String()) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "# TYPE ") {
			isCounter = strings.HasSuffix(line, " counter") || strings.HasSuffix(line, " histogram")
		}
		if !strings.HasPrefix(line, "pulsemq_") {
			continue
		}
		at := strings.LastIndexByte(line, ' ')
		series := line[:at]
		if _, listed := values[series]; listed {
			n.T.Fatalf("%s is listed twice", series)
		}
		if values[series], _ = strconv.ParseFloat(line[at+1:], 64); isCounter {
			counters[series] = values[series]
		}
	}
	for series, before := range n.counters {
		if _, listed := counters[series]; !listed && n.inTransit != "" && strings.Contains(series, n.inTransit) {
			counters[series] = before
		} else if counters[series] < before {
			n.T.Fatalf("%s has fallen from %v to %v", series, before, counters[series])
		}
	}
	n.counters, n.values = counters, values
}

func (n *scrapedNode) want(series string, want float64) {
	n.T.Helper()
	if got := n.values[series]; got != want {
		n.T.Errorf("%s is %v, want %v", series, got, want)
	}
}

// scrapeTwice takes long enough for a scrape to stop waiting for a move.
func (n *scrapedNode) scrapeTwice(shards ...int) {
	n.T.Helper()
	for range 2 {
		n.Clock.Advance(2 * time.Second)
		for _, shard := range shards {
			n.publish(shard)
		}
		n.scrape()
	}
}

// useEveryPart returns a function that gives each part of a partition some work.
func (n *scrapedNode) useEveryPart(id core.PartitionID) func() {
	w, transactions, round := n.Worker(id, uint32(id)), n.NewTransactionalProducer(fmt.Sprint(id)), 0
	shardtest.ProduceN(n.Node, id, 1, 5, 10) // with a backlog, the worker gets no notice of new jobs
	w.Lease(0)
	n.Own(id, "readers", 1)
	return func() {
		round++
		w.RunUntilIdle()
		n.ProduceAttributes(id, proto.Attributes{ID: fmt.Append(nil, round)}, proto.Attributes{ID: fmt.Append(nil, round)})
		n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: int64(round)}))
		transactions.Produce(id, 1)
		transactions.Commit()
		n.ReadAll(id)
		n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "readers", Owner: 1, Offset: int64(round)})
		for i, job := range w.Credit(3) {
			outcome := []proto.Settlement{proto.SettlementAck, proto.SettlementReject, proto.SettlementAck}[i]
			w.MustSettle(shardtest.Outcome(outcome, job.Attempt, job.Offset, job.Offset+1))
		}
	}
}

func TestNoCounterFallsAndNoSeriesRepeatsWhilePartitionsMove(t *testing.T) {
	t.Run("quick moves", func(t *testing.T) { scrapeDuringMoves(t, time.Millisecond) })
	t.Run("slow moves", func(t *testing.T) { scrapeDuringMoves(t, 300*time.Millisecond) })
}

// scrapeDuringMoves scrapes after each turn of some moves. Once the partition has left its shard, each turn takes slowTurn.
func scrapeDuringMoves(t *testing.T, slowTurn time.Duration) {
	const shards, rounds = 3, 20
	n, random := newScrapedNode(t, shards), rand.New(rand.NewPCG(1, 2))
	partitions := n.Create("t", 3, "dedup.window.ms", "1h", "remote.storage.enable", "true").Partitions
	var workloads []func()
	for _, p := range partitions {
		workloads = append(workloads, n.useEveryPart(p.ID))
	}
	for range rounds {
		for _, work := range workloads {
			work()
		}
		n.scrapeFresh()
		id, ended := partitions[random.IntN(len(partitions))].ID, false
		n.Owner(id).MovePartition(id, (n.Owner(id).Options.Shard+1)%shards, func(moved bool) {
			if ended = true; !moved {
				t.Fatal("the partition did not move")
			}
		})
		for ; !ended; n.ConfirmPauses() {
			if n.Machines[0].Placement().Settled() {
				n.Clock.Advance(time.Millisecond)
			} else {
				n.Clock.Advance(slowTurn)
			}
			n.Turn()
			n.publish(random.IntN(shards))
			n.scrape()
		}
	}
	n.scrapeFresh()
	for series, want := range map[string]float64{
		`pulsemq_group_queue_acked_total{group="g"}`:           2 * 3 * rounds,
		`pulsemq_group_queue_failed_total{group="g"}`:          3 * rounds,
		`pulsemq_topic_messages_deduplicated_total{topic="t"}`: 3 * rounds,
	} {
		if got := n.counters[series]; got != want {
			t.Errorf("%s is %v, want %v", series, got, want)
		}
	}
}

// A partition takes its counts along when it leaves the node, as it does here by being deleted.
func TestAGroupsCountersKeepRisingAfterItHasLostAPartition(t *testing.T) {
	const acked = `pulsemq_group_queue_acked_total{group="g"}`
	n := newScrapedNode(t, 2)
	stays, leaves := n.Create("stays", 1).Partitions[0].ID, n.Create("leaves", 1).Partitions[0].ID
	work := n.useEveryPart(stays)
	work()
	n.useEveryPart(leaves)()
	n.scrapeFresh()
	n.Drop(leaves)
	n.RunUntilIdle()
	n.counters = map[string]float64{acked: n.counters[acked]}
	n.scrapeFresh()
	work()
	if n.scrapeFresh(); n.counters[acked] != 6 {
		t.Errorf("%s is %v, want 6", acked, n.counters[acked])
	}
}

func TestMetricsStayCurrentWhileADiskHangsDuringAMove(t *testing.T) {
	n := newScrapedNode(t, 2)
	moves, stays := n.Create("moves", 1).Partitions[0].ID, n.Create("stays", 1).Partitions[0].ID
	n.MovePartition(moves, 0) // that shard runs first, so it learns of the arrival one turn later
	n.useEveryPart(moves)()
	n.useEveryPart(stays)()
	shardtest.ProduceN(n.Node, stays, 1, 5, 10)
	n.scrapeFresh()
	before := n.values

	old, ended := n.Owner(moves), false
	old.MovePartition(moves, 1, func(bool) { ended = true })
	for ; old.InTransit == 0; n.ConfirmPauses() {
		n.Clock.Advance(time.Millisecond)
		n.Turn()
	}
	n.Held, n.inTransit = true, `"moves"`
	n.RunUntilIdle()
	n.scrapeTwice(0, 1)
	if lag := `pulsemq_group_lag_seconds{group="readers"}`; n.values[lag] < before[lag]+3 {
		t.Errorf("%s has only grown from %v to %v in 4 seconds", lag, before[lag], n.values[lag])
	}
	n.Send(new(n.ProduceRequest(stays, shardtest.BatchSpec{Records: 1, Producer: -1})))
	n.RunUntilIdle()
	if n.scrapeFresh(); n.values[`pulsemq_topic_at_risk_bytes{topic="stays"}`] == 0 {
		t.Error("the batch that waits for the disk is not reported")
	}

	for n.Held = false; !ended; n.scrapeFresh() {
		n.Clock.Advance(time.Millisecond)
		n.Turn()
	}
	n.inTransit = ""
	n.scrapeFresh()
	for _, series := range []string{`pulsemq_group_queue_acked_total{group="g"}`, `pulsemq_topic_messages_produced_total{topic="moves"}`} {
		n.want(series, before[series])
	}
}

// A stalled shard's last snapshot may be from before a move, and then still has the partition that has left.
func TestMetricsStayCurrentWhileAShardStallsAfterAMove(t *testing.T) {
	const acked, failed = `pulsemq_group_queue_acked_total{group="g"}`, `pulsemq_group_queue_failed_total{group="g"}`
	n := newScrapedNode(t, 2)
	id := n.Create("t", 1).Partitions[0].ID
	work, to := n.useEveryPart(id), 1-n.Owner(id).Options.Shard
	work()
	n.scrapeFresh()
	if !n.MovePartition(id, to) {
		t.Fatal("the partition did not move")
	}
	n.scrapeTwice(int(to))
	work()
	n.scrapeTwice(int(to))
	n.want(acked, 4)
	n.want(failed, 2)
	n.want(`pulsemq_topic_partitions{topic="t"}`, 1)
	produced := n.values[`pulsemq_topic_messages_produced_total{topic="t"}`]

	n.scrapeFresh()
	n.want(acked, 4)
	n.want(`pulsemq_topic_messages_produced_total{topic="t"}`, produced)
}
