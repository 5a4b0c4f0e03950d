package queue_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// skipDelay is how long the committed offset may take to pass skipped messages.
const skipDelay = 100 * time.Millisecond

// idleQueue returns a group that has started and has no worker.
func idleQueue(t *testing.T, filter string, settings ...string) (*shardtest.Node, core.PartitionID, *shardtest.Worker) {
	n, id := shardtest.NewQueue(t, 0, settings...)
	alter(n, "filter="+filter)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Disconnect()
	return n, id, w
}

func TestFilterSelectsByKeyAndHeader(t *testing.T) {
	record := func(key string, headers ...string) proto.Record {
		r := proto.Record{Key: []byte(key)}
		for _, h := range headers {
			name, value, _ := strings.Cut(h, "=")
			r.Headers = append(r.Headers, proto.Header{Key: []byte(name), Value: []byte(value)})
		}
		return r
	}
	records := []proto.Record{record("order.paid"), record("order.paid.late"), {},
		record("x", "type=refund", "region=eu"), record("x", "type=refund", "region=us"),
		record("x", "type=sale", "type=refund"), record("order.*", "Type=refund")}
	for filter, want := range map[string][]int64{
		`key=order.*`:        {0, 6},
		`key=order.#`:        {0, 1, 6},
		`key="order.\x2a"`:   {6},
		`key=""`:             {2},
		`key=#`:              {0, 1, 2, 3, 4, 5, 6},
		`header.type=#`:      {3, 4, 5},
		`key=nothing`:        nil,
		`header.type=refund`: {3, 4, 5},
		`key=#.late or header.type=refund and header.region=eu`: {1, 3},
	} {
		for _, codec := range []proto.Codec{proto.CodecNone, proto.CodecZstd} {
			n, id, w := idleQueue(t, filter)
			var b proto.BatchBuilder
			b.Reset(codec)
			for _, r := range records {
				r.Timestamp, r.Value = n.Clock.Wall/1e6, make([]byte, 50)
				if err := b.Append(&r); err != nil {
					t.Fatal(err)
				}
			}
			batch, _ := b.Build()
			n.One(n.ProduceBatch(id, batch))
			w.Lease(-1)
			got := w.Credit(100)
			queuetest.WantOffsets(t, filter, got, want...)
			settleAll(w, proto.SettlementAck, got)
			w.Wait(skipDelay)
			w.WantState(7, 7, 0, 0, 0, 0)
		}
	}
}

func TestOtherMessagesAreNoBacklogWithoutWorkers(t *testing.T) {
	n, id, w := idleQueue(t, "key=a", "queue.window.max", "10")
	queuetest.Produce(n, id, proto.CodecNone, strings.Repeat("b", 5000))
	w.Wait(skipDelay)
	w.WantState(5000, 5000, 0, 0, 0, 0)
	queuetest.Produce(n, id, proto.CodecZstd, "bbabb")
	if d := w.Describe(); d.Ready != 1 || d.LowOffset != 5002 {
		t.Fatalf("want one job, at offset 5002: %+v", d)
	}
}

func TestSkippingAddsNoFsyncToAProduce(t *testing.T) {
	for _, priorities := range []string{"1", "4"} {
		n, id, w := idleQueue(t, "key=a", "queue.priorities", priorities)
		w.Lease(-1)
		w.Credit(10)
		fsyncs := func() uint64 { return n.Owner(id).Snapshot().Store.JournalSyncs }
		before := fsyncs()
		for range 200 {
			queuetest.Produce(n, id, proto.CodecNone, "b")
		}
		if g, lag := queuetest.QueueMetrics(n, id), n.Owner(id).Snapshot().Lags[0].Records; g.Ready != 0 || lag != g.LagWithoutJobs {
			t.Errorf("%d jobs are ready and the backlog is %d, want 0", g.Ready, lag-g.LagWithoutJobs)
		}
		w.Wait(skipDelay)
		w.WantState(200, 200, 0, 0, 0, 0)
		if got := fsyncs() - before; got > 202 { // a cluster also stores what is committed
			t.Errorf("with %s priorities, 200 produces took %d fsyncs, want at most 202", priorities, got)
		}
	}
}

func TestMessagesThatWereJustSkippedStaySkippedAfterARestart(t *testing.T) {
	for name, event := range map[string]func(*shardtest.Node, core.PartitionID){
		"nothing":       func(*shardtest.Node, core.PartitionID) {},
		"a new filter":  func(n *shardtest.Node, _ core.PartitionID) { alter(n, "filter=key=b") },
		"a long outage": func(n *shardtest.Node, _ core.PartitionID) { n.Clock.Advance(3 * time.Hour) },
		"a trim": func(n *shardtest.Node, id core.PartitionID) {
			n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: 2})
		},
	} {
		n, id, w := idleQueue(t, "key=a", "retention.ms", "1h", "retention.unfinished", "delete")
		queuetest.Produce(n, id, proto.CodecNone, "bbb")
		event(n, id)
		shardtest.PowerLoss(n)
		queuetest.Pass(n, 2*time.Minute)
		w.Lease(-1)
		if got, lost := w.Credit(9), queuetest.QueueMetrics(n, id).Trimmed; len(got) > 0 || lost > 0 {
			t.Errorf("after %s, %v were delivered and %d jobs reported as lost", name, got, lost)
		}
	}
}

// The jobs are all at the start or all at the end, so that a sample of the backlog would mislead.
func TestDepthCountsOnlyMatchingJobs(t *testing.T) {
	for _, parts := range [][]string{{"a", "a", "a", "b", "b", "b", "b"}, {"ab", "ab", "b", "b", "b", "a", "a"}} {
		n, id, w := idleQueue(t, "key=a")
		for _, keys := range parts {
			for range 4 {
				queuetest.Produce(n, id, proto.CodecNone, strings.Repeat(keys, 2000/len(keys)))
			}
		}
		for range 2 {
			if ready := queuetest.QueueMetrics(n, id).Ready; ready != 24_000 {
				t.Fatalf("%v: %d jobs are ready, want 24000", parts, ready)
			}
			shardtest.PowerLoss(n)
		}
		w.Lease(-1)
		for left := int64(24_000); left > 0; {
			got := w.Credit(500)
			w.MustSettle(queuetest.AckEach(got)...)
			left -= int64(len(got))
			if ready := queuetest.QueueMetrics(n, id).Ready; len(got) == 0 || ready < left || ready > min(left+4000, 2*left) {
				t.Fatalf("%v: after %d deliveries, %d jobs are ready, want about %d", parts, len(got), ready, left)
			}
		}
	}
}

func TestDepthIsEstimatedUntilTheBacklogIsRead(t *testing.T) {
	n, id, w := idleQueue(t, "key=a")
	for range 20 {
		queuetest.Produce(n, id, proto.CodecNone, strings.Repeat("abbbbbbbbb", 200))
	}
	if ready := w.Describe().Ready; ready < 3960 || ready > 4040 {
		t.Fatalf("the first estimate is %d, want 4000 within 1%%", ready)
	}
}

func TestChangedFilterKeepsTheJobsThatWereFound(t *testing.T) {
	for _, order := range []string{"none", "key"} {
		n, id, w := idleQueue(t, "key=a or key=b or key=c", "queue.backoff.ms", "10s")
		alter(n, "order="+order)
		queuetest.Produce(n, id, proto.CodecNone, "abxc")
		w.Lease(-1)
		queuetest.WantOffsets(t, "under the first filter", w.Credit(2), 0, 1)
		w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 1))
		alter(n, "filter=key=x")
		queuetest.Produce(n, id, proto.CodecNone, "ax")
		shardtest.PowerLoss(n)
		w.Lease(-1)
		got := append(w.Credit(9), w.Wait(11*time.Second)...)
		slices.SortFunc(got, func(a, b shardtest.Delivered) int { return int(a.Offset - b.Offset) })
		queuetest.WantOffsets(t, "under the second filter", got, 0, 1, 3, 5)
		settleAll(w, proto.SettlementAck, got)
		w.Disconnect()
		alter(n, "filter=")
		queuetest.Produce(n, id, proto.CodecNone, "z")
		w.Lease(-1)
		queuetest.WantOffsets(t, "without a filter", w.Credit(9), 6)
	}
}

func TestReplayedJobGoesToItsGroupWhateverTheFilter(t *testing.T) {
	n, id, w := idleQueue(t, "key=a")
	var b proto.BatchBuilder
	b.Reset(proto.CodecNone)
	b.UseAttributes()
	for _, replay := range [][2]string{{"a", "other"}, {"b", "g"}} {
		if err := b.Append(&proto.Record{Timestamp: n.Clock.Wall / 1e6, Key: []byte(replay[0]),
			Headers: []proto.Header{{Key: []byte(proto.HeaderGroup), Value: []byte(replay[1])}}}); err != nil {
			t.Fatal(err)
		}
	}
	batch, _ := b.Build()
	n.One(n.ProduceBatch(id, batch))
	if ready := w.Describe().Ready; ready != 1 {
		t.Errorf("%d jobs are ready, want 1", ready)
	}
	w.Lease(-1)
	queuetest.WantOffsets(t, "the replay", w.Credit(9), 1)
}

func TestIdleOrderedGroupLeavesItsBacklogInTheLog(t *testing.T) {
	n, id, w := idleQueue(t, "key=a")
	alter(n, "order=key")
	for range 5 {
		queuetest.Produce(n, id, proto.CodecNone, strings.Repeat("ab", 1000))
	}
	if ready, d := queuetest.QueueMetrics(n, id).Ready, w.Describe(); d.KeyWaiting > 1100 || ready < 5000 || ready > 6000 {
		t.Fatalf("%d of about 5000 jobs are in memory, and the depth is %d", d.KeyWaiting, ready)
	}
}

// The source's group may still need what the mirror's copy of the filter rejects.
func TestGroupOnAMirrorSkipsNothingUntilItIsPromoted(t *testing.T) {
	n, id, w := idleQueue(t, "")
	queuetest.Produce(n, id, proto.CodecNone, "bbab")
	setMirror := func(value string) {
		n.Admin(&proto.AlterTopicRequest{Name: "jobs", Set: []proto.TopicConfig{{Key: "mirror", Value: value}}})
	}
	setMirror("true")
	alter(n, "filter=key=a")
	if ready, low := queuetest.QueueMetrics(n, id).Ready, w.Describe().LowOffset; ready != 1 || low != 0 {
		t.Fatalf("the mirror has %d jobs from offset %d, want 1 from 0", ready, low)
	}
	setMirror("false")
	w.WantState(2, 4, 1, 0, 0, 0)
}

func TestFilteredGroupsTakeTurnsCounting(t *testing.T) {
	n := shardtest.New(t, 1)
	alter(n, "filter=key=a")
	partitions := n.Create("jobs", 3).Partitions
	for i, p := range partitions {
		w := n.Worker(p.ID, uint32(i+1))
		w.Lease(0)
		w.Disconnect()
		for _, keys := range "aabbbb" {
			queuetest.Produce(n, p.ID, proto.CodecNone, strings.Repeat(string(keys), 4000))
		}
	}
	if ready := queuetest.QueueMetrics(n, partitions[0].ID).Ready; ready != 3*8000 {
		t.Fatalf("%d jobs are ready, want 24000", ready)
	}
}

func TestSeekReturnsToSkippedMessages(t *testing.T) {
	n, id, w := idleQueue(t, "key=a")
	queuetest.Produce(n, id, proto.CodecNone, "bbab")
	alter(n, "filter=key=b")
	n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 2, Offset: 0})
	if err := w.TryLease(2, -1); err != nil {
		t.Fatal(err)
	}
	queuetest.WantOffsets(t, "after the seek", w.Credit(9), 0, 1, 3)
}

// Whatever the group's other settings and the crashes, it runs each matching job and no other.
func TestFilterThroughRandomHistories(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
		n, id, w := idleQueue(t, "key=a or key=c", "queue.priorities", pick("1", "2"),
			"queue.window.max", pick("7", "1000"), "queue.max.deliveries", "unlimited")
		alter(n, "order="+pick("none", "key"))
		w.Lease(-1)
		unfinished, end := map[int64]bool{}, int64(0)
		work := func(credit uint32, nackEvery int) {
			for _, d := range w.Credit(credit) {
				if !unfinished[d.Offset] {
					t.Fatalf("seed %d: offset %d is not a job, or was acked", seed, d.Offset)
				}
				outcome := proto.SettlementNack
				if nackEvery == 0 || random.IntN(nackEvery) > 0 {
					outcome = proto.SettlementAck
					delete(unfinished, d.Offset)
				}
				w.MustSettle(shardtest.Outcome(outcome, d.Attempt, d.Offset, d.Offset+1))
			}
		}
		for range 30 {
			switch random.IntN(8) {
			case 0:
				shardtest.PowerLoss(n)
				w.NewDeliveries()
				w.Lease(-1)
			case 1:
				tx := n.NewTransactionalProducer("t")
				tx.Produce(id, 3)
				tx.Abort()
				end += 3
			case 2, 3, 4:
				work(uint32(1+random.IntN(5)), 3)
			default:
				var keys string
				for range 1 + random.IntN(6) {
					keys += pick("a", "A", "c", "B", ".", strings.Repeat("b", 40), strings.Repeat("b", 1500))
				}
				for i, c := range []byte(keys) {
					if c == 'a' || c == 'A' || c == 'c' {
						unfinished[end+int64(i)] = true
					}
				}
				end += int64(len(keys))
				r := n.ProduceBatch(id, queuetest.JobBatch(n, proto.CodecNone, keys))
				n.Send(&r)
				w.RunUntilIdle()
			}
		}
		for rounds := 2 * len(unfinished); len(unfinished) > 0 && rounds > 0; rounds-- {
			n.Clock.Advance(time.Second)
			work(5, 0)
		}
		if d := w.Describe(); len(unfinished) > 0 || d.LowOffset != end || d.Ready != 0 {
			t.Fatalf("seed %d: the log ends at %d, and the jobs %v never ran: %+v", seed, end, unfinished, d)
		}
	}
}

func TestSkippedMessagesDoNotExpireIntoDeadJobs(t *testing.T) {
	n, id, w := idleQueue(t, "key=a", "message.ttl.ms", "1m", "queue.expired", "dead-letter")
	queuetest.Produce(n, id, proto.CodecNone, strings.Repeat("abb", 10))
	for range 80 {
		w.Wait(time.Second)
	}
	if d := w.Describe(); d.Dead != 10 || d.Ready != 0 {
		t.Fatalf("want only the 10 jobs dead: %+v", d)
	}
}

func TestSkippedMessagesDoNotFillTheQueue(t *testing.T) {
	n, id, _ := idleQueue(t, "key=a", "retention.bytes", "1MiB", "retention.unfinished", "reject-producers")
	if stored := queuetest.FillQueue(n, id); stored != 100 {
		t.Fatalf("the producer was rejected after %d messages, although the group has no job", stored)
	}
	queuetest.Pass(n, 2*time.Minute)
	if start := n.Owner(id).Parts(id).Replica.LogStartOffset(); start < 50 {
		t.Errorf("the log starts at %d, want the skipped messages beyond the limit deleted", start)
	}
}

func TestSkippedMessagesUseNoRateLimit(t *testing.T) {
	m := newTeam(t, "filter=key=a", "max.rate=10")
	queuetest.Produce(m.Node, m.workers[0].ID, proto.CodecNone, strings.Repeat(strings.Repeat("b", 99)+"a", 50))
	m.pass(2 * time.Second)
	if got := len(m.workers[0].NewDeliveries()); got < 18 || got > 23 {
		t.Fatalf("%d jobs were delivered in 2 seconds, want about 20", got)
	}
}

func TestTrimReportsOnlyTheMatchingMessagesAsLost(t *testing.T) {
	n, id, _ := idleQueue(t, "key=a")
	for range 20 {
		queuetest.Produce(n, id, proto.CodecNone, strings.Repeat("abbbbbbbbb", 200))
	}
	n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: 40_000})
	if lost := queuetest.QueueMetrics(n, id).Trimmed; lost < 3960 || lost > 4040 {
		t.Fatalf("%d jobs are reported as lost, want about 4000", lost)
	}
}

func TestWaitingJobsSurviveANewFilterAndARestart(t *testing.T) {
	n, id, w := idleQueue(t, "key=a")
	queuetest.Produce(n, id, proto.CodecNone, "baa")
	alter(n, "filter=key=b")
	shardtest.PowerLoss(n)
	w.Lease(-1)
	queuetest.WantOffsets(t, "after the restart", w.Credit(9), 1, 2)
}

// The backlog, on which GroupFallsBehind fires, is the lag minus LagWithoutJobs.
func TestMessagesAfterARetryingJobAreNoBacklog(t *testing.T) {
	for filter, waiting := range map[string]int64{"key=a": 0, "": 2} {
		n, id, w := idleQueue(t, filter, "queue.backoff.ms", "1h")
		queuetest.Produce(n, id, proto.CodecNone, "aaabb")
		w.Lease(-1)
		w.Credit(3)
		w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 1))
		w.Ack(1, 1, 3)
		if g, lag := queuetest.QueueMetrics(n, id), n.Owner(id).Snapshot().Lags[0].Records; lag-g.LagWithoutJobs != waiting {
			t.Errorf("filter %q: the lag is %d, of which %d are not waiting; want a backlog of %d", filter, lag, g.LagWithoutJobs, waiting)
		}
	}
}
