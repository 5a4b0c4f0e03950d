package window

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
)

// check recomputes a window's counters, and verifies each record's invariants.
func (w *Window) check(t interface{ Fatalf(string, ...any) }) {
	if w.share.total == nil {
		new(Total).Add(w)
	}
	if err := w.share.total.Check(func(each func(*Window) bool) { each(w) }); err != nil {
		t.Fatalf("%v", err)
	}
	var byState [states]int
	var byMark [marks]int
	ready, text, lowest := 0, 0, w.high
	for o := w.low; o < w.high; o++ {
		r := w.peek(o)
		byState[r.state]++
		byMark[r.mark]++
		is, b := w.is(classReady, o), w.block(o)
		if w.is(classLeased, o) != (r.mark == leased || r.mark == settling) ||
			w.is(classSettled, o) != (r.state == Settled) || is && r.attempts < b.attempts ||
			(r.mark == leased || r.mark == backingOff) && r.at < max(b.leaseDue, w.leaseDue) ||
			w.isDelayed(o, r) && r.at < max(b.delayDue, w.delayDue) ||
			r.offset >= w.offsetOf(o+1) || w.slotOf(r.offset) != o {
			t.Fatalf("record %+v contradicts its block %+v", *r, *b)
		}
		if is {
			ready++
			lowest = min(lowest, o)
		}
		if may := r.mark == free && (r.state == Available || r.state == Delayed); is && !may ||
			r.mark == free && r.state == Available && !is {
			t.Fatalf("record %d: state %d, mark %d, ready %v", o, r.state, r.mark, is)
		}
		if (r.mark == leased || r.mark == settling) && r.state != Available {
			t.Fatalf("record %d: state %d, mark %d", o, r.state, r.mark)
		}
		_, said := w.causes.of(r)
		text += len(said)
	}
	passed, previous := 0, int64(-1)
	for _, p := range w.deadRanges {
		if p.base < previous || p.next <= p.base || p.next > w.Start() {
			t.Fatalf("places %+v, low is %d", w.deadRanges, w.low)
		}
		previous = p.next
		passed += int(p.next - p.base)
		text += int(p.next-p.base) * len(w.causes.list[p.tag].text)
	}
	bits := 0
	for _, b := range w.blocks {
		for word := b.bits[classReady]; word != 0; word &= word - 1 {
			bits++
		}
	}
	switch {
	case byState != w.byState || byMark != w.byMark || ready != w.readyCount || bits != ready ||
		text != w.causes.bytes:
		t.Fatalf("counted %v %v, %d ready, %d bits, %d of text; the window says %v %v %d %d",
			byState, byMark, ready, bits, text, w.byState, w.byMark, w.readyCount, w.causes.bytes)
	case w.low > w.high || w.first > lowest || w.first < w.low:
		t.Fatalf("low %d, high %d, first %d, the lowest that is ready %d", w.low, w.high, w.first,
			lowest)
	case w.low < w.high && (w.peek(w.low).state == Settled || w.peek(w.low).state == Dead && !w.Sparse):
		t.Fatalf("low %d is settled or dead", w.low)
	case passed != w.deadBelowLow:
		t.Fatalf("%d dead records are passed, the window says %d", passed, w.deadBelowLow)
	case len(w.AppendSnapshot(nil)) > w.Bytes():
		t.Fatalf("a snapshot of %d bytes, and %d are reckoned", len(w.AppendSnapshot(nil)),
			w.Bytes())
	}
}

// get returns the record at an offset, whether or not it has a slot.
func (w *Window) get(offset int64) (record, durable) {
	if i, ok := w.lookup(offset); ok {
		return *w.peek(i), w.durable(i)
	} else if offset < w.High() {
		return record{state: Settled}, durable{state: Settled}
	}
	return record{}, durable{}
}

func (w *Window) record(offset int64) record {
	r, _ := w.get(offset)
	return r
}

// plain is a simple model of a window: a list of each record's state.
type plain struct {
	low      int64
	known    map[int64]durable
	passed   map[int64]durable // dead, and below low
	numbered int64
	sparse   bool
	kept     int64 // the passed records from here on can be requeued
}

func (p *plain) apply(op *Op) {
	if op.Kind == MakeSparse && !p.sparse {
		p.sparse, p.kept = true, p.low
	}
	for op.Kind == Requeue && p.low > max(op.Base, p.kept) {
		p.low--
		p.known[p.low] = cmp.Or(p.passed[p.low], durable{state: Settled})
		delete(p.passed, p.low)
	}
	for o := range p.passed {
		if op.Kind == Settle && o >= op.Base && o < op.Next {
			delete(p.passed, o)
		}
	}
	for o := max(op.Base, p.low); o < op.Next; o++ {
		d := p.known[o]
		dead := d.state == DeadLettering || d.state == Dead
		switch {
		case d.state == Settled:
		case op.Kind == Settle:
			d = durable{state: Settled}
		case op.Kind == Lease && !dead:
			d = durable{attempts: op.Attempts}
		case op.Kind == Retry && !dead:
			d = durable{attempts: op.Attempts}
			if op.Time != 0 {
				d.state, d.at = Delayed, op.Time
			}
		case op.Kind == MarkDeadLettering && !dead:
			d = durable{state: DeadLettering, attempts: d.attempts, at: p.numbered, reason: op.Reason,
				text: op.Text}
			p.numbered++
		case op.Kind == Requeue && d.state == Dead:
			d = durable{}
		case op.Kind == MarkDead:
			d = durable{state: Dead, attempts: d.attempts, reason: op.Reason, text: op.Text}
		}
		p.known[o] = d
	}
	for p.known[p.low].state == Settled || p.known[p.low].state == Dead {
		if p.known[p.low].state == Dead {
			p.passed[p.low] = p.known[p.low]
		}
		delete(p.known, p.low)
		p.low++
	}
}

// flight is a delivery whose records are reserved (Claim) but not leased yet (Grant).
type flight struct {
	span   Span
	frame  int // the frame with its attempt count; -1 if none yet
	holder uint32
}

// fixture is a group in one partition: its window, its log and its leases.
type fixture struct {
	w        *Window
	plain    plain
	stored   []Op
	frames   [][]Op // in flight
	ops      []Op   // in no frame yet
	flights  []flight
	reserved map[int64]uint32 // according to the holders
	until    map[int64]int64  // when their leases end
	given    map[int64]int    // deliveries, as members have seen them
	holders  uint32
	now      int64
	end      int64
	most     uint16
}

func newFixture() *fixture {
	return &fixture{w: New(3, 9), plain: plain{low: 3, known: map[int64]durable{},
		passed: map[int64]durable{}}, reserved: map[int64]uint32{}, until: map[int64]int64{}, given: map[int64]int{}, most: 3}
}

// rest is the model's BackoffFunc. Only records with an odd attempt count back off.
func (r *fixture) rest(attempts uint16) int64 { return 30 * int64(attempts%2) }

func (r *fixture) spent(exhausted []Range) {
	for _, s := range exhausted {
		kind := MarkDeadLettering
		if s.Base%2 == 0 {
			kind = MarkDead
		}
		r.ops = Add(r.ops, Op{Kind: kind, Base: s.Base, Next: s.Next, Reason: Exhausted,
			Text: "why"[:s.Base%4]})
	}
}

// frame puts the pending ops into one log entry, as the shard does.
func (r *fixture) frame() {
	if len(r.ops) == 0 {
		return
	}
	ops := r.ops
	slices.SortFunc(ops, func(a, b Op) int { return int(a.Base - b.Base) })
	merged := ops[:0]
	for _, op := range ops {
		merged = Add(merged, op)
	}
	r.frames, r.ops = append(r.frames, merged), nil
	for i := range r.flights {
		if r.flights[i].frame < 0 {
			r.flights[i].frame = len(r.frames) - 1
		}
	}
}

// durable lets the first n frames take effect.
func (r *fixture) durable(t *rapid.T, n int) {
	for _, frame := range r.frames[:n] {
		body := Header{Owner: 4, Time: 5}.Append(nil)
		previous := int64(0)
		for i := range frame {
			body = frame[i].Append(body, previous)
			previous = frame[i].Next
		}
		head, parsed, err := Parse(body, nil)
		if err != nil || head != (Header{4, 5}) || !slices.Equal(parsed, frame) {
			t.Fatalf("%v becomes %v: %v", frame, parsed, err)
		}
		for i := range frame {
			r.w.Apply(&frame[i], core.QueueTextBytesMax)
			r.plain.apply(&frame[i])
		}
		r.stored = append(r.stored, frame...)
	}
	r.frames = slices.Delete(r.frames, 0, n)
	kept := r.flights[:0]
	for _, f := range r.flights {
		if f.frame -= n; f.frame >= 0 || f.frame+n < 0 {
			if f.frame+n < 0 {
				f.frame = -1
			}
			kept = append(kept, f)
			continue
		}
		for from := f.span.Base; ; {
			base, end, attempts := r.w.Claimed(f.span.Tag, from, f.span.Next)
			if base == f.span.Next || base >= end {
				break
			}
			for o := base; o < end; o++ {
				if holder, ok := r.reserved[o]; ok {
					t.Fatalf("record %d goes to %d, and %d has it", o, f.holder, holder)
				}
				if r.given[o]++; r.given[o] > int(r.most) {
					t.Fatalf("delivery %d of record %d, and %d are allowed", r.given[o], o, r.most)
				}
				if int(attempts) < r.given[o] {
					t.Fatalf("delivery %d of record %d is counted as %d", r.given[o], o, attempts)
				}
				r.reserved[o], r.until[o] = f.holder, r.now+100
			}
			r.w.Grant(f.span.Tag, base, end, f.holder, r.now+100)
			from = end
		}
	}
	r.flights = kept
}

// forget removes from the model the leases on the offsets that the callback selects.
func (r *fixture) forget(which func(o int64) bool) {
	for o := range r.reserved {
		if which(o) {
			delete(r.reserved, o)
		}
	}
}

// Under any operations, lost writes and restarts, no record is leased to two members or delivered
// too often, settled records stay settled, and every recovery reaches the same state.
func TestQueueModel(t *testing.T) {
	// Run eight times as many steps as usual, because a record needs many steps to finish.
	steps := flag.Lookup("rapid.steps")
	before := steps.Value.String()
	defer func() { _ = steps.Value.Set(before) }()
	if n, err := strconv.Atoi(before); err == nil {
		_ = steps.Value.Set(strconv.Itoa(8 * n))
	}
	rapid.Check(t, func(t *rapid.T) {
		r := newFixture()
		snapshot, snapshotAt := r.w.AppendSnapshot(nil), 0
		range2 := func(t *rapid.T) (int64, int64) {
			base := rapid.Int64Range(0, r.end+2).Draw(t, "base")
			return base, base + rapid.Int64Range(1, 6).Draw(t, "records")
		}
		start := func(t *rapid.T) *Window {
			w, err := Restore(snapshot)
			if err != nil {
				t.Fatal(err)
			}
			for i := range r.stored[snapshotAt:] {
				w.Apply(&r.stored[snapshotAt:][i], core.QueueTextBytesMax)
			}
			return w
		}
		committed, committedAt := start(t), 0 // a new leader's window is a clone of it
		t.Repeat(map[string]func(*rapid.T){
			"produce": func(t *rapid.T) { r.end += rapid.Int64Range(1, 40).Draw(t, "records") },
			"claim": func(t *rapid.T) {
				limits := ClaimLimits{Records: rapid.IntRange(1, 30).Draw(t, "records"), End: r.end,
					WindowMax: 50, AttemptsMax: r.most}
				if holder := rapid.Uint32Range(0, 3).Draw(t, "holder"); holder > 0 {
					limits.Holder, limits.FinalAttemptsMax = holder, rapid.IntRange(0, 3).Draw(t, "last")
				}
				before, inWindow := r.w.Claimable(&limits), r.w.Records()
				s, exhausted := r.w.Claim(&limits, nil)
				r.spent(exhausted)
				if before != (s.Records > 0 || len(exhausted) > 0) || s.Records > limits.Records {
					t.Fatalf("claimable %v: %+v, %v", before, s, exhausted)
				}
				if limits.Holder > 0 && s.FinalAttempts > limits.FinalAttemptsMax {
					t.Fatalf("%d records on their last delivery, and %d are allowed", s.FinalAttempts,
						limits.FinalAttemptsMax)
				}
				if r.w.Records() > max(50, inWindow) {
					t.Fatalf("%d records in the window", r.w.Records())
				}
				if s.Records == 0 {
					return
				}
				// A read may return fewer records, and gaps.
				next := rapid.Int64Range(s.Base, s.Next).Draw(t, "read up to")
				got := s.Records - r.w.Unclaim(s.Tag, next, s.Next)
				if rapid.IntRange(0, 4).Draw(t, "gap") == 0 && next > s.Base {
					for from := s.Base; from < min(next, s.Base+3); {
						base, end, _ := r.w.Claimed(s.Tag, from, min(next, s.Base+3))
						if base >= end {
							break
						}
						got -= r.w.Close(s.Tag, base, end)
						r.ops = Add(r.ops, Op{Kind: Settle, Base: base, Next: end})
						from = end
					}
				}
				for from := s.Base; ; {
					base, end, attempts := r.w.Claimed(s.Tag, from, next)
					if base >= end {
						break
					}
					r.ops = Add(r.ops, Op{Kind: Lease, Base: base, Next: end,
						Attempts: attempts + 1})
					got -= int(end - base)
					from = end
				}
				if got != 0 {
					t.Fatalf("%d records of a claim are not where they were", got)
				}
				r.holders++
				s.Next = next
				r.flights = append(r.flights, flight{s, -1, 1 + r.holders%3})
			},
			"settle": func(t *rapid.T) {
				holder, attempts := rapid.Uint32Range(1, 3).Draw(t, "holder"),
					rapid.Uint16Range(1, r.most).Draw(t, "attempt")
				from, next := range2(t)
				outcome := rapid.IntRange(0, 4).Draw(t, "outcome")
				for {
					base, end := r.w.Take(holder, attempts, from, next)
					if base >= end {
						break
					}
					for o := base; o < end; o++ {
						if r.reserved[o] != holder {
							t.Fatalf("%d settles record %d, and %d has it", holder, o, r.reserved[o])
						}
						delete(r.reserved, o)
						if outcome == 2 {
							r.given[o]--
						}
					}
					op := Op{Kind: Settle, Base: base, Next: end}
					switch {
					case outcome == 2:
						op.Kind, op.Attempts = Retry, attempts-1
					case outcome == 1 && attempts < r.most:
						op.Kind, op.Attempts, op.Time = Retry, attempts,
							rapid.Int64Range(0, 20).Draw(t, "delay")
						if op.Time > 0 {
							op.Time += r.now
						}
					case outcome == 1 || outcome == 3:
						op.Kind, op.Reason, op.Text = MarkDeadLettering, Rejected, "no"
					}
					r.ops = Add(r.ops, op)
					from = end
				}
			},
			"resume": func(t *rapid.T) {
				holder, attempts := rapid.Uint32Range(1, 3).Draw(t, "holder"),
					rapid.Uint16Range(1, r.most).Draw(t, "attempt")
				from, next := range2(t)
				had := map[int64]bool{}
				for o := range r.reserved {
					had[o] = true
				}
				r.w.Resume(holder, attempts, from, next, r.now+100)
				for o := max(from, r.w.Low()); o < min(next, r.w.High()); o++ {
					if w := r.w.record(o); w.mark == leased && w.tag == holder && !had[o] {
						if w.attempts != attempts {
							t.Fatalf("record %d is resumed in attempt %d, and was delivered %d times",
								o, attempts, w.attempts)
						}
						r.reserved[o], r.until[o] = holder, r.now+100
					}
				}
			},
			"extend": func(t *rapid.T) {
				from, next := range2(t)
				r.w.Extend(2, 1, from, next, r.now+200)
				for o := from; o < next; o++ {
					if r.reserved[o] == 2 && r.w.record(o).attempts == 1 {
						r.until[o] = r.now + 200
					}
				}
			},
			"discard": func(t *rapid.T) {
				from, next := range2(t)
				if base, end := r.w.TakeDead(from, next); base < end {
					r.ops = Add(r.ops, Op{Kind: Settle, Base: base, Next: end})
				}
			},
			"requeue": func(t *rapid.T) {
				if !r.w.Sparse {
					return
				}
				from := rapid.Int64Range(0, r.end).Draw(t, "from")
				if base, end := r.w.TakeRequeueable(from, r.end); base < end {
					r.ops = Add(r.ops, Op{Kind: Requeue, Base: base, Next: end})
					for o := base; o < end; o++ {
						r.given[o] = 0
					}
				}
			},
			"mark dead": func(*rapid.T) {
				for _, b := range r.w.AppendDeadLettering(nil, 0, 1) {
					r.ops = Add(r.ops, Op{Kind: Settle, Base: b.Offset, Next: b.Offset + 1})
				}
			},
			"leave": func(t *rapid.T) {
				holder := rapid.Uint32Range(1, 3).Draw(t, "holder")
				r.w.AbandonLeases(holder, r.now, r.most, r.rest, 40)
				r.forget(func(o int64) bool { return r.reserved[o] == holder })
			},
			"expire": func(t *rapid.T) {
				r.now += rapid.Int64Range(0, 150).Draw(t, "time")
				e := r.w.Expire(r.now, r.now, r.most, r.rest, onTime)
				r.spent(e.Exhausted)
				r.spent(e.Abandoned)
				over := e.TimedOut
				before := len(r.reserved)
				r.forget(func(o int64) bool {
					return o < r.w.Low() || o >= r.w.High() || r.w.record(o).mark != leased
				})
				for o := range r.reserved {
					if r.until[o] <= r.now {
						t.Fatalf("record %d is leased until %d, it is %d", o, r.until[o], r.now)
					}
				}
				if before-len(r.reserved) != over {
					t.Fatalf("%d leases are over, and %d were lost", over, before-len(r.reserved))
				}
				if lease, delay := r.w.Due(); lease <= r.now || delay <= r.now {
					t.Fatalf("due at %d and %d, it is %d", lease, delay, r.now)
				}
			},
			"trim": func(t *rapid.T) {
				to := rapid.Int64Range(0, r.end).Draw(t, "to")
				r.ops = Add(r.ops, Op{Kind: Settle, Base: 0, Next: to})
			},
			"compact": func(*rapid.T) { r.ops = Add(r.ops, Op{Kind: Compact}) },
			"sparse":  func(*rapid.T) { r.ops = Add(r.ops, Op{Kind: MakeSparse}) },
			"breaker": func(t *rapid.T) {
				kind := rapid.SampledFrom([]OpKind{OpenBreaker, CloseBreaker}).Draw(t, "op")
				r.ops = Add(r.ops, Op{Kind: kind})
			},
			"frame": func(*rapid.T) { r.frame() },
			"sync": func(t *rapid.T) {
				r.durable(t, rapid.IntRange(0, len(r.frames)).Draw(t, "frames"))
				// Trimmed records are no longer leased.
				r.forget(func(o int64) bool {
					return o < r.w.Low() || r.w.record(o).state == Settled
				})
			},
			"lose": func(t *rapid.T) {
				old := r.w
				r.w = committed.Clone()
				r.w.InheritLeases(old, r.end)
				r.frames, r.ops, r.flights = nil, nil, nil
				for o, holder := range r.reserved {
					if w := r.w.record(o); w.mark != leased || w.tag != holder {
						t.Fatalf("record %d is no longer leased to %d", o, holder)
					}
				}
				for o := r.w.Low(); o < r.w.High(); o++ { // lost outcomes return to their holders
					if w := r.w.record(o); w.mark == leased {
						r.reserved[o], r.until[o], r.given[o] = w.tag, w.at, int(w.attempts)
					}
				}
			},
			"snapshot": func(*rapid.T) {
				snapshot, snapshotAt = r.w.AppendSnapshot(nil), len(r.stored)
			},
			"crash": func(t *rapid.T) {
				r.w = start(t)
				r.frames, r.ops, r.flights = nil, nil, nil
				clear(r.reserved)
			},
			"": func(t *rapid.T) {
				r.w.check(t)
				if r.w.Low() != r.plain.low {
					t.Fatalf("low %d, by the list %d", r.w.Low(), r.plain.low)
				}
				for o := r.w.Low(); o < max(r.w.High(), r.end); o++ {
					if _, got := r.w.get(o); got != r.plain.known[o] {
						t.Fatalf("record %d is %+v, by the list %+v", o, got, r.plain.known[o])
					}
				}
				positions := map[int64]durable{}
				for _, p := range r.w.AppendDeadRanges(nil, 0, math.MaxInt) {
					for o := p.Base; o < p.Next; o++ {
						positions[o] = durable{state: Dead, attempts: p.Attempts, reason: p.Reason,
							text: p.Text}
					}
				}
				maps.DeleteFunc(positions, func(o int64, d durable) bool { return r.w.Sparse && r.plain.known[o] == d })
				if !maps.Equal(positions, r.plain.passed) {
					t.Fatalf("places of dead records are %v, by the list %v", positions,
						r.plain.passed)
				}
				for ; committedAt < len(r.stored); committedAt++ {
					committed.Apply(&r.stored[committedAt], core.QueueTextBytesMax)
				}
				if committed.check(t); !slices.Equal(committed.AppendSnapshot(nil), r.w.AppendSnapshot(nil)) {
					t.Fatal("the committed window differs from the serving one")
				}
				again := start(t)
				again.check(t)
				if want, got := fmt.Sprintf("%x", r.w.AppendSnapshot(nil)),
					fmt.Sprintf("%x", again.AppendSnapshot(nil)); want != got {
					t.Fatalf("a start comes to %s instead of %s", got, want)
				}
				deadLettering := r.w.AppendDeadLettering(nil, 0, math.MaxInt)
				if some := r.w.AppendDeadLettering(nil, 1, 2); len(deadLettering) > 3 && deadLettering[0].Sequence == 0 &&
					!slices.Equal(some, deadLettering[1:3]) {
					t.Fatalf("dying are %v, the second and third of them %v", deadLettering, some)
				}
				last := int64(-1)
				for _, b := range deadLettering {
					if int64(b.Sequence) <= last || r.plain.known[b.Offset].at != int64(b.Sequence) {
						t.Fatalf("dying %d of record %d behind %d", b.Sequence, b.Offset, last)
					}
					last = int64(b.Sequence)
				}
				if len(deadLettering) != r.w.DeadLettering() {
					t.Fatalf("%d are dying, %d are told", r.w.DeadLettering(), len(deadLettering))
				}
			},
		})
	})
}
