package client

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Ledger is the clients' view of a single node's partitions: the records acknowledged or delivered,
// and which of them must never be lost. Unlike a history, it knows exactly what each durability level
// may lose in each incident. It uses no broker internals.
type Ledger struct {
	*Cluster
	Topics []*LedgerTopic
	Logs   []*LedgerLog
}

// NewLedger returns an empty ledger. The view's clients then wait for every response.
func (c *Cluster) NewLedger() *Ledger {
	l := &Ledger{Cluster: c}
	c.patient, c.OnExit = true, append(c.OnExit, l.exited)
	return l
}

// LedgerLog is the clients' view of one partition's log.
type LedgerLog struct {
	World   *world.World
	History *History
	Topic   *LedgerTopic
	Number  uint32
	Added   bool                // after its topic was created
	sent    map[uint32][]*Batch // by the checksum of their records

	// Entries are the known batches in offset order. They do not overlap.
	Entries []*entry
	// Everything below firmEnd is durable and must never be lost. Everything below writtenEnd
	// survives a process crash, but not a power cut.
	firmEnd, writtenEnd int64

	LogStart      int64 // the highest shown since the last incident
	HighWatermark int64 // the highest shown in this life
	epoch         int32 // the highest shown
	crossings     []crossing
	SyncedFrom    int64 // creation time of the newest batch acked as synced

	FinalRead *FinalRead // the final one
}

// entry is a batch known to be at an offset.
type entry struct {
	Base, next int64
	Attempt    *Batch
	epoch      int32 // -1: not known yet
	incident   int   // when it was learned
	again      bool  // acked again after a possible loss, maybe in a later epoch
	firm       bool  // was durable before the last incident
}

// crossing is a consumer that read on from one epoch into a later one.
type crossing struct {
	at       int64
	from, to int32
}

// find returns the index of the first entry that ends after offset.
func (p *LedgerLog) find(offset int64) int {
	i, _ := slices.BinarySearchFunc(p.Entries, offset, func(e *entry, at int64) int {
		if e.next <= at {
			return -1
		}
		return 1
	})
	return i
}

func (p *LedgerLog) Fail(format string, args ...any) {
	p.World.Fail("topic %s partition %d: "+format,
		append([]any{p.Topic.Name, p.Number}, args...)...)
}

// acked records an acknowledgment.
func (p *LedgerLog) acked(a *Batch, m *proto.ProduceResponse) {
	w := p.World
	w.Note("acked", p.Key(), m.BaseOffset, a.Number, int64(m.Durability))
	if a.Rejected {
		p.Fail("%v was refused as not stored, and then acknowledged at %d", a, m.BaseOffset)
	}
	if a.acked && a.ackOffset != m.BaseOffset {
		p.Fail("%v was acknowledged at %d and then at %d", a, a.ackOffset, m.BaseOffset)
	}
	if m.Duplicate && a.sends < 2 {
		p.Fail("%v was sent once and acknowledged as a duplicate at %d", a, m.BaseOffset)
	}
	a.acked, a.ackOffset, a.durability = true, m.BaseOffset, m.Durability

	p.learn(m.BaseOffset, a, -1)
	next := m.BaseOffset + a.Span
	p.Written(m.Durability, next)
	if m.Durability == proto.DurabilitySync {
		p.SyncedFrom = max(p.SyncedFrom, a.CreatedAt)
	}
}

func (p *LedgerLog) Written(level proto.Durability, next int64) {
	if level >= proto.DurabilityBatch {
		p.writtenEnd = max(p.writtenEnd, next)
	}
	if level >= proto.DurabilitySync {
		p.firmEnd = max(p.firmEnd, next)
	}
}

// learn records a batch at an offset, or detects a conflict with another batch.
func (p *LedgerLog) learn(base int64, a *Batch, epoch int32) {
	next := base + a.Span
	l := p.World
	// An earlier epoch may not reappear where a later one has begun.
	i := p.find(base)
	if i < len(p.Entries) {
		if e := p.Entries[i]; e.Base == base && e.Attempt == a {
			switch {
			case e.epoch == -1:
				e.epoch = epoch
			case epoch == -1:
				e.again = e.again || e.incident != l.Incident && !p.isFirm(e)
			case epoch == e.epoch:
			case p.isFirm(e) && !e.again || epoch < e.epoch ||
				e.incident == l.Incident && !e.again && !p.Topic.Shaky():
				p.Fail("%v at %d has epoch %d and had %d", a, base, epoch, e.epoch)
			default: // lost, sent again, and stored at the same place
				e.epoch, e.again = epoch, false
			}
			e.incident = l.Incident
			return
		}
		if e := p.Entries[i]; e.Base < next {
			// A different batch is at this offset, which is valid only if the old one was lost. In
			// a topic with weaker durability, lost offsets may have been rewritten by batches of
			// which only later ones are known to be durable.
			weak := p.Topic.WasWeak() && p.Topic.Shaky() &&
				(!e.Attempt.acked || e.Attempt.durability < proto.DurabilitySync)
			if p.isFirm(e) && !weak {
				p.Fail("offset %d holds %v and held %v, below %d which is durable", base, a,
					e.Attempt, p.firmEnd)
				return
			}
			if e.incident == l.Incident && !p.Topic.Shaky() {
				p.Fail("offset %d holds %v and held %v, and nothing has happened since that could have lost it",
					base, a, e.Attempt)
				return
			}
			if e.epoch != -1 && epoch != -1 && epoch < e.epoch && p.Topic.Shaky() {
				// a log rollback closes no connections, so earlier responses may arrive late
				return
			}
			if e.epoch != -1 && epoch != -1 && epoch <= e.epoch {
				p.Fail("offset %d is used again for %v in epoch %d; %v had it in epoch %d", base, a,
					epoch, e.Attempt, e.epoch)
				return
			}
		}
		// A loss is always a suffix: drop all older entries from this offset on.
		kept := p.Entries[:i]
		for _, e := range p.Entries[i:] {
			if e.Base >= next && (e.incident == l.Incident ||
				e.epoch != -1 && epoch != -1 && e.epoch >= epoch) {
				kept = append(kept, e) // learned since, or of the same time
			}
		}
		clear(p.Entries[len(kept):])
		p.Entries = kept
		i = p.find(base)
	}
	p.Entries = slices.Insert(p.Entries, i,
		&entry{Base: base, next: next, Attempt: a, epoch: epoch, incident: l.Incident})
}

// isFirm reports whether an entry must never be lost. With weaker durability, it may have been lost
// before the offsets below firmEnd became durable. In that case another batch, which no client has
// seen yet, is durable at its offset.
func (p *LedgerLog) isFirm(e *entry) bool {
	return e.Base < p.firmEnd && (e.firm || !p.Topic.WasWeak() ||
		e.incident == p.World.Incident)
}

// Observed checks batches delivered to a consumer that fetched from an offset after reading lastEpoch.
// It returns the next offset and the epoch of the last batch.
func (p *LedgerLog) Observed(b []byte, from int64, lastEpoch int32, highWatermark int64, r *FinalRead) (int64,
	int32) {
	w := p.World
	at := from
	firm := p.Topic.firm()
	for first := true; len(b) > 0; first = false {
		batch, rest, err := proto.NextBatch(b)
		if err != nil {
			p.Fail("fetched bytes are no batches: %v", err)
			return at, lastEpoch
		}
		b = rest
		a := p.recognize(batch)
		if a == nil {
			p.Fail("a batch at %d with %d bytes was never sent to this partition",
				batch.BaseOffset(), len(batch))
			return at, lastEpoch
		}
		base, next := batch.BaseOffset(), batch.NextOffset()
		if base > at || next <= at || !first && base != at {
			p.Fail("asked for %d and was given [%d, %d)", at, base, next)
			return at, lastEpoch
		}
		if highWatermark >= 0 && next > highWatermark {
			p.Fail("was shown [%d, %d) above the high watermark %d", base, next, highWatermark)
		}
		epoch := batch.LeaderEpoch()
		if epoch < lastEpoch {
			p.Fail("the batch at %d has epoch %d behind one of epoch %d", base, epoch, lastEpoch)
		}
		if lastEpoch >= 0 && epoch > lastEpoch {
			p.crossings = append(p.crossings, crossing{at, lastEpoch, epoch})
		}
		if lastEpoch != epoch {
			w.Note("epoch", p.Key(), base, int64(epoch), int64(lastEpoch))
		}
		lastEpoch = epoch
		p.epoch = max(p.epoch, epoch)
		p.learn(base, a, epoch)

		if r != nil {
			r.saw(base, a)
		}
		at = next
		if w.Failed != nil {
			return at, lastEpoch
		}
	}
	if firm {
		p.Written(proto.DurabilitySync, at)
	}
	return at, lastEpoch
}

func (p *LedgerLog) recognize(b proto.Batch) *Batch {
	if len(b) < proto.BatchHeaderBytes {
		return nil
	}
	for _, a := range p.sent[proto.CRC(b.Records())] {
		if a.same(b) {
			return a
		}
	}
	return nil
}

// Guarantees is a snapshot of a log's guarantees when a request was sent. The response must satisfy
// them.
type Guarantees struct{ firmEnd, trimSafe int64 }

// Guaranteed returns the current guarantees. p may be nil.
func (p *LedgerLog) Guaranteed() Guarantees {
	if p == nil {
		return Guarantees{}
	}
	return Guarantees{p.firmEnd, p.History.TrimDone}
}

// keptOf returns the offset, at most firm, below which the records seen by a reader of epoch are
// known to be durable. With weaker durability, lost offsets are rewritten in a later epoch, and the
// new records may be durable while clients know only the lost ones.
func (p *LedgerLog) keptOf(epoch int32, firm int64) int64 {
	if !p.Topic.WasWeak() {
		return firm
	}
	for _, e := range p.Entries {
		if e.epoch == -1 || e.epoch > epoch || e.again || !p.isFirm(e) {
			return min(firm, e.Base)
		}
	}
	return firm
}

// Bounds checks the offsets in a response; -1 means absent. p may be nil.
func (p *LedgerLog) Bounds(logStart, highWatermark int64, then Guarantees) {
	if p == nil {
		return
	}
	if logStart > p.History.TrimAsked && !p.Topic.Expires {
		p.Fail("the log starts at %d; trims asked for %d at most and nothing else may remove records",
			logStart, p.History.TrimAsked)
	}
	if logStart >= 0 && logStart < then.trimSafe {
		p.Fail("the log starts at %d, and a trim to %d was acknowledged", logStart, then.trimSafe)
	}
	if highWatermark >= 0 && highWatermark < then.firmEnd {
		p.Fail("the high watermark is %d, and everything up to %d is durable", highWatermark,
			then.firmEnd)
	}
	p.aged(logStart)
	p.LogStart = max(p.LogStart, logStart)
	p.HighWatermark = max(p.HighWatermark, highWatermark)
}

// exited records the end of a process. Data that is already durable must survive it.
func (l *Ledger) exited(how world.Exit) {
	if how == world.ExitClean {
		l.stoppedClean()
		return
	}
	for _, p := range l.Logs {
		for _, e := range p.Entries {
			e.firm = p.isFirm(e)
		}
		if how == world.ExitPowerLoss {
			p.writtenEnd = p.firmEnd
		}
		p.HighWatermark = max(p.firmEnd, p.writtenEnd)
	}
}

// stoppedClean records a clean stop, which must keep everything.
func (l *Ledger) stoppedClean() {
	for _, p := range l.Logs {
		if p.Topic.Shaky() {
			continue // the known entries may already have been lost
		}
		for _, e := range slices.Backward(p.Entries) {
			if e.incident == l.Incident {
				p.firmEnd = max(p.firmEnd, e.next)
				p.writtenEnd = max(p.writtenEnd, p.firmEnd)
				break
			}
		}
	}
}

// Key names a log in a trace.
func (p *LedgerLog) Key() int64 { return int64(p.Topic.number)<<16 | int64(p.Number) }

// Corrupt checks a CORRUPT_RECORD error, which only a run with flipped bits may see.
func (l *LedgerLog) Corrupt(e *proto.Error) {
	if !l.World.Plan.Flips {
		l.Fail("a record is said to be damaged on a disk that damages nothing: %v", e)
	}
}

// SessionMax is the longest timeout that a group member requests.
const SessionMax = int64(60e9)

// GroupHealTime is a group's deadline for recovery. A dead member keeps its partitions until its session
// expires, and a coordinator restart resets that timer.
const GroupHealTime = SessionMax + 30e9
