package order

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// The checks of an orderRun use only facts that members know for certain, so network delays cannot
// cause false failures. workGroup checks that no record is delivered after its final outcome.

// leasedRecord is one delivery as a member saw it. Times are monotonic.
type leasedRecord struct {
	worker  *client.Worker
	wire    *world.Wire
	offset  int64
	attempt uint32
	at      int64
	late    bool // its node was paused, so the lease may be older than it looks

	sentAt    int64 // when its outcome was sent
	ack       bool
	confirmed bool // the outcome took effect
	held      bool // and the lease lasted until then
}

func (d *leasedRecord) String() string {
	return fmt.Sprintf("record %d of partition %d (attempt %d, at %d ms)", d.offset,
		d.worker.Group.Number, d.attempt, d.at/1e6)
}

// keyOf is the key for per-key ordering and rate limits.
type keyOf struct {
	key   string
	level int
}

func (o *Run) Leased(w *client.Worker, p *client.Conn, r proto.LeasedRange) {
	now := o.Clock.Elapsed
	for offset := r.BaseOffset; offset < r.NextOffset; offset++ {
		o.deliveries = append(o.deliveries, &leasedRecord{worker: w, wire: p.Wire, offset: offset,
			attempt: r.Attempt, at: now, late: now < p.Node.PausedUntil+100e6})
	}
}

func (o *Run) Settling(w *client.Worker, p *client.Conn, r *proto.SettledRange) (confirmed func()) {
	if o.failing {
		r.Outcome, r.DelayMs = proto.SettlementNack, o.retryDelay
	}
	list := o.delivered(func(d *leasedRecord) bool {
		return d.worker == w && d.attempt == r.Attempt && r.BaseOffset <= d.offset &&
			d.offset < r.NextOffset
	})
	for _, d := range list {
		d.sentAt, d.ack = o.Clock.Elapsed, r.Outcome == proto.SettlementAck
	}
	return func() {
		for _, d := range list {
			d.confirmed = true
			d.held = p.Wire == d.wire && !d.late && d.sentAt-d.at < orderLeaseTime/4
		}
	}
}

func (o *Run) delivered(which func(*leasedRecord) bool) []*leasedRecord {
	return slices.DeleteFunc(slices.Clone(o.deliveries), func(d *leasedRecord) bool {
		return !which(d)
	})
}

func (o *Run) audit() {
	for _, g := range o.Queues {
		var keys []keyOf // by offset
		log := o.NewConsumer(g.History)
		log.Take = func(b proto.Batch) {
			g.EachRecord(b, func(r *proto.Record) {
				a, _ := proto.AttributesOf(r.Headers)
				g.Job(r.Offset).Skipped = o.filtered && string(r.Key) == skippedKey
				keys = append(keys, keyOf{string(r.Key), min(int(a.Priority), o.levels-1)})
			})
		}
		if o.ReadAll([]*client.Consumer{log, g.DeadLetterConsumer()}); o.Failed != nil {
			return
		}
		g.AuditJobs()
		o.auditOrder(g, keys)
		o.auditBacklog(g, keys)
	}
	o.auditInFlight()
	o.auditRate("the group", o.deliveries, o.rate, 1e9)
	o.auditBreaker()
}

// auditOrder checks that, at each delivery, fewer than the limit of the key's earlier records are
// unfinished, and that at most the limit are in progress across all priority levels.
func (o *Run) auditOrder(g *client.QueueGroup, keys []keyOf) {
	list := o.delivered(func(d *leasedRecord) bool { return d.worker.Group == g })
	unfinishedUntil, acked := make([]int64, len(keys)), make([]int64, len(keys))
	for _, d := range list {
		if d.confirmed {
			unfinishedUntil[d.offset] = max(unfinishedUntil[d.offset], d.sentAt)
		}
		// A record that was not dead-lettered ended with an ack, no earlier than its first one.
		if first := acked[d.offset]; d.ack && g.Job(d.offset).DeadLetters == 0 &&
			(first == 0 || d.sentAt < first) {
			acked[d.offset] = d.sentAt
		}
	}
	begun := map[string][]int64{}
	for _, d := range list {
		if key := keys[d.offset].key; key != "" && !slices.Contains(begun[key], d.offset) {
			begun[key] = slices.DeleteFunc(append(begun[key], d.offset), func(offset int64) bool {
				return max(unfinishedUntil[offset], acked[offset]) <= d.at
			})
			if o.keyInFlight > 0 && len(begun[key]) > o.keyInFlight {
				g.Fail("with %v the records %v of one key are at work together", d, begun[key])
			}
		}
		var unfinished []int
		for earlier, key := range keys[:d.offset] {
			if key == keys[d.offset] && key.key != "" &&
				max(unfinishedUntil[earlier], acked[earlier]) > d.at {
				unfinished = append(unfinished, earlier)
			}
		}
		if o.keyInFlight > 0 && len(unfinished) >= o.keyInFlight {
			g.Fail("reordered: %v comes before %v of its key have ended", d, unfinished)
		}
	}
}

// auditBacklog checks that the urgent record comes first, and that each key is delivered at its
// rate.
func (o *Run) auditBacklog(g *client.QueueGroup, keys []keyOf) {
	list := o.delivered(func(d *leasedRecord) bool {
		return d.worker.Group == g && d.offset >= o.backlog[g.Number]
	})
	// With a rate limit, the urgent record's key may not have its first token yet. Deliveries that
	// start together are read concurrently, and may be a frame apart.
	if o.levels > 1 && o.keyRate == 0 {
		urgent := slices.IndexFunc(list, func(d *leasedRecord) bool {
			return keys[d.offset].level > 0
		})
		if urgent < 0 || list[urgent].attempt == 1 && list[urgent].at > list[0].at+200e6 {
			g.Fail("the urgent record is delivery %d of the backlog", urgent)
		}
	}
	list = slices.DeleteFunc(list, func(d *leasedRecord) bool {
		return keys[d.offset] != keyOf{"a", 0}
	})
	o.auditRate("a key", list, o.keyRate, 200e6)
}

func (o *Run) auditInFlight() {
	var held []*leasedRecord
	for _, d := range o.delivered(func(d *leasedRecord) bool { return d.held && o.inFlight > 0 }) {
		held = append(slices.DeleteFunc(held,
			func(h *leasedRecord) bool { return h.sentAt <= d.at }), d)
		if len(held) > o.inFlight {
			o.Fail("more than %d are in flight: %v", o.inFlight, held)
		}
	}
}

// auditRate checks the rate over every time interval. burst is the extra time allowed for each
// interval.
func (o *Run) auditRate(whose string, list []*leasedRecord, rate int, burst int64) {
	for i := 0; i < len(list) && rate > 0; i++ {
		for n, last := range list[i:] {
			if int64(n)*1e9 > int64(rate)*(last.at-list[i].at+burst) {
				o.Fail("%s has a rate of %d, and gets %d from %v to %v", whose, rate, n+1, list[i],
					last)
				return
			}
		}
	}
}

// auditBreaker checks that only trial deliveries happen during the outage, once two samples of it
// have been reported or the breaker was seen open. A node is killed during that time.
func (o *Run) auditBreaker() {
	open, end := o.openAt, o.repairedAt
	var failures []int64
	for _, d := range o.deliveries {
		if o.breaker && d.confirmed && d.at >= o.resumedAt && d.sentAt < end {
			failures = append(failures, d.sentAt)
		}
	}
	if slices.Sort(failures); len(failures) > 2*breakerSample {
		open = min(open, failures[2*breakerSample]+300e6)
	}
	if o.breaker {
		o.auditRate("an open breaker",
			o.delivered(func(d *leasedRecord) bool { return open < d.at && d.at < end }),
			1e9/breakerPause, 0)
	}
}
