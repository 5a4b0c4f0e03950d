package queue_test

import (
	"flag"
	"slices"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// queueBooks is the clients' view of a queue group.
type queueBooks struct {
	t        *rapid.T
	n        *shardtest.Node
	id       core.PartitionID
	workers  []*shardtest.Worker
	acked    map[int64]bool // confirmed by a response
	ending   map[int64]bool // an outcome was sent, perhaps without a response
	seen     map[int64]int  // deliveries
	released map[int64]int  // releases that were sent
	nacked   map[int64]bool
	crashes  map[int64]int // attempts that ended in a disconnect
	holder   map[int64]*shardtest.Worker
	attempt  map[int64]uint32
	most     int
	strict   bool // counts are durable
}

// note records the deliveries.
func (b *queueBooks) note() {
	b.n.RunUntilIdle()
	responses := b.n.Responses()
	for _, w := range b.workers {
		responses = w.Take(responses)
		for _, d := range w.NewDeliveries() {
			if b.acked[d.Offset] {
				b.t.Fatalf("record %d was acknowledged, and comes again", d.Offset)
			}
			if other := b.holder[d.Offset]; other != nil {
				b.t.Fatalf("record %d is with %s and with %s", d.Offset, other.Name, w.Name)
			}
			b.seen[d.Offset]++
			most := b.most
			if b.nacked[d.Offset] {
				most += min(b.crashes[d.Offset], 3)
			}
			if seen := b.seen[d.Offset] - b.released[d.Offset]; b.strict &&
				(seen > most || int(d.Attempt) < seen || int(d.Attempt) > most) {
				b.t.Fatalf("record %d is delivered for time %d as attempt %d, allowed are %d",
					d.Offset, seen, d.Attempt, most)
			}
			b.holder[d.Offset], b.attempt[d.Offset] = w, d.Attempt
		}
	}
}

func (b *queueBooks) lease() {
	for _, w := range b.workers {
		if b.n.Machines[0].FindConnection(&mail.Request{Conn: w.Conn}) == nil {
			w.Lease(0)
		}
	}
	b.note()
}

// heldBy returns a worker's records in order.
func (b *queueBooks) heldBy(w *shardtest.Worker) (list []int64) {
	for o, holder := range b.holder {
		if holder == w {
			list = append(list, o)
		}
	}
	slices.Sort(list)
	return list
}

// settleSome sends an outcome for a few records of a worker.
func (b *queueBooks) settleSome(w *shardtest.Worker, o proto.Settlement, most int) *mail.Request {
	r := w.Request(mail.RequestSettle)
	body := &mail.Settle{Group: "g", Member: w.Name}
	for i, offset := range b.heldBy(w) {
		if i == most {
			break
		}
		rng := shardtest.Outcome(o, b.attempt[offset], offset, offset+1)
		rng.DelayMs = uint32(offset % 3 * 50)
		body.Ranges = append(body.Ranges, rng)
		switch o {
		case proto.SettlementAck, proto.SettlementReject:
			b.ending[offset] = true
		case proto.SettlementNack:
			b.nacked[offset] = true
		case proto.SettlementRelease:
			b.released[offset]++
		}
		delete(b.holder, offset)
	}
	if len(body.Ranges) == 0 {
		return nil
	}
	r.ID, r.Body = 5, body
	b.n.Send(&r)
	return &r
}

// Members lease, settle, join and leave, with power losses at any time. No record is leased to two
// members or delivered too often, acked records are never redelivered, and every record ends.
func TestQueueSurvivesCrashes(t *testing.T) {
	// Each run starts several brokers, so a quarter of the usual number is enough.
	checks := flag.Lookup("rapid.checks")
	before := checks.Value.String()
	defer func() { _ = checks.Value.Set(before) }()
	if n, err := strconv.Atoi(before); err == nil {
		_ = checks.Value.Set(strconv.Itoa(max(1, n/4)))
	}
	for _, settings := range [][]string{{"durability", "sync"},
		{"durability", "batch", "flush.ms", "50"},
		{"durability", "sync", "queue.attempts", "relaxed"}} {
		rapid.Check(t, func(rt *rapid.T) {
			n := shardtest.New(t, 1)
			id := n.Create("jobs", 1, append([]string{"queue.window.max", "30",
				"queue.max.deliveries", "3", "queue.ack.timeout.ms",
				"2000"}, settings...)...).Partitions[0].ID
			b := &queueBooks{t: rt, n: n, id: id, most: 3,
				strict: len(settings) == 2 || settings[2] == "flush.ms",
				acked:  map[int64]bool{}, ending: map[int64]bool{}, seen: map[int64]int{},
				released: map[int64]int{}, holder: map[int64]*shardtest.Worker{},
				attempt: map[int64]uint32{}, nacked: map[int64]bool{}, crashes: map[int64]int{}}
			for i := range uint32(3) {
				b.workers = append(b.workers, n.Worker(id, 1+i))
			}
			gone := func() { // all leases are lost
				clear(b.holder)
				for _, w := range b.workers {
					w.Got = nil
				}
				n.Responses()
			}
			for range rapid.IntRange(5, 40).Draw(rt, "steps") {
				w := b.workers[rapid.IntRange(0, 2).Draw(rt, "worker")]
				switch action := rapid.IntRange(0, 11).Draw(rt, "action"); action {
				case 0, 1:
					count := rapid.IntRange(1, 8).Draw(rt, "records")
					r := n.ProduceRequest(id, shardtest.BatchSpec{Records: count, Value: 5,
						Producer: -1})
					n.Send(&r)
					n.RunUntilIdle()
					b.note()
				case 2, 3, 4:
					b.lease()
					r := w.Request(mail.RequestLeaseCredit)
					r.Records = rapid.Uint32Range(1, 12).Draw(rt, "credit")
					n.Send(&r)
					b.note()
				case 5, 6, 7, 8:
					o := rapid.SampledFrom([]proto.Settlement{proto.SettlementAck,
						proto.SettlementAck, proto.SettlementNack, proto.SettlementReject,
						proto.SettlementRelease, proto.SettlementExtend}).Draw(rt, "outcome")
					before := b.heldBy(w)
					r := b.settleSome(w, o, rapid.IntRange(1, 6).Draw(rt, "most"))
					if r == nil {
						continue
					}
					n.RunUntilIdle()
					for _, a := range n.Outs[0].Responses {
						if a.Kind != mail.ResponseSettle {
							continue
						}
						for i, result := range a.Body.(*proto.SettleResponse).Ranges {
							switch {
							case result.Settled != 1:
								rt.Fatalf("%+v of what %s holds: %+v", r.Body, w.Name, result)
							case o == proto.SettlementAck:
								b.acked[before[i]] = true
							case o == proto.SettlementExtend:
								b.holder[before[i]] = w
							}
						}
					}
					b.note()
				case 9:
					n.Clock.Advance(time.Duration(rapid.IntRange(1, 2500).Draw(rt, "ms")) *
						time.Millisecond)
					for o := range b.holder {
						// Remove the leases that have expired from the model. The worker may keep
						// the others.
						q := n.Machines[0].Parts(id).Queue.ByName()["g"]
						if info, ok := q.Window().Find(o, nil); !ok || info.Offset != o ||
							!info.Leased || info.Lease <= n.Clock.Monotonic() {
							delete(b.holder, o)
						}
					}
					b.note()
				case 10:
					n.Machines[0].Receive(&mail.Request{Kind: mail.RequestDisconnect, Conn: w.Conn})
					for _, o := range b.heldBy(w) {
						b.crashes[o]++
						delete(b.holder, o)
					}
					b.note()
				default: // a power loss with requests in flight
					n.Held = true
					b.settleSome(w, rapid.SampledFrom([]proto.Settlement{proto.SettlementAck,
						proto.SettlementNack, proto.SettlementRelease}).Draw(rt, "outcome"), 4)
					r := b.workers[0].Request(mail.RequestLeaseCredit)
					r.Records = 5
					n.Send(&r)
					for range rapid.IntRange(0, 3).Draw(rt, "turns") {
						n.Turn()
					}
					if rapid.Bool().Draw(rt, "some end") {
						n.Held = false
						n.Turn()
						responses := n.Responses()
						for _, w := range b.workers { // pushed records count as seen
							responses = w.Take(responses)
							for _, d := range w.NewDeliveries() {
								b.seen[d.Offset]++
							}
						}
					}
					n.Crash(rapid.Uint64().Draw(rt, "seed"), mem.CrashOptions{})
					gone()
				}
			}
			// In the end one member takes everything that is left.
			n.Crash(rapid.Uint64().Draw(rt, "seed"), mem.CrashOptions{})
			gone()
			produced := int64(n.Machines[0].Parts(id).Log.EndOffset())
			w := b.workers[0]
			b.workers = b.workers[:1]
			n.Clock.Advance(queue.FinalAttemptGrace)
			b.lease()
			r := w.Request(mail.RequestLeaseCredit)
			r.Records = 1000
			n.Send(&r)
			b.note()
			discard := n.Worker(id, 9)
			for range 300 {
				if low, _ := n.Machines[0].Parts(id).Offsets.Table.Get("g"); low.Offset == produced {
					return
				}
				held := b.heldBy(w)
				if b.settleSome(w, proto.SettlementAck, 100) != nil {
					n.RunUntilIdle()
					for _, o := range held {
						b.acked[o] = true
					}
					b.note()
				}
				r := discard.Request(mail.RequestSettle)
				r.ID, r.Body = 6, &mail.Settle{Group: "g",
					Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementDiscard, 0, 0,
						produced)}}
				n.Send(&r)
				n.Clock.Advance(100 * time.Millisecond)
				b.note()
			}
			rt.Fatalf("the group stands at %+v, %d records were produced", discard.Describe(),
				produced)
		})
	}
}
