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
	counters, listed, isCounter := map[string]float64{}, map[string]bool{}, false
	for line := range strings.Lines(text.String()) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "# TYPE ") {
			isCounter = strings.HasSuffix(line, " counter") || strings.HasSuffix(line, " histogram")
		}
		if !strings.HasPrefix(line, "pulsemq_") {
			continue
		}
		at := strings.LastIndexByte(line, ' ')
		series := line[:at]
		if listed[series] {
			n.T.Fatalf("%s is listed twice", series)
		}
		if listed[series] = true; isCounter {
			counters[series], _ = strconv.ParseFloat(line[at+1:], 64)
		}
	}
	for series, before := range n.counters {
		if counters[series] < before {
			n.T.Fatalf("%s has fallen from %v to %v", series, before, counters[series])
		}
	}
	n.counters = counters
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
			n.Clock.Advance(time.Millisecond)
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
