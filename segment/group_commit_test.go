package segment

import (
	"math"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

const testSpacing = 250e3

// newSpacedLeader returns a leader with an idle journal, and a pointer to the number of frames that
// it has passed on for replication.
func newSpacedLeader(t *testing.T) (*fixtureReplica, *int) {
	r := newReplica(t, func(o *storeFixtureOptions) { o.store.SpacingNanos = testSpacing })
	r.lead(1)
	r.write(2, 10)
	r.tick(testSpacing)
	replicated := new(int)
	r.closed = func([]byte) { *replicated++ }
	return r, replicated
}

// appendTurn appends small batches and ends the turn, without completing any disk operation.
func (r *fixtureReplica) appendTurn(batches int) {
	r.t.Helper()
	for range batches {
		if err := r.tryAppend(10); err != nil {
			r.t.Fatal(err)
		}
	}
	r.store.Flush(r.clock.mono)
}

func (r *fixtureReplica) finishIO() {
	for r.driver.Pending() > 0 {
		r.reap()
	}
}

func TestLoneRequestIsNotDelayed(t *testing.T) {
	r, replicated := newSpacedLeader(t)
	before := r.store.stats.JournalGroups
	for i := 1; i <= 3; i++ { // the clock does not advance
		r.appendTurn(1)
		if groups := int(r.store.stats.JournalGroups - before); groups != i || *replicated != i {
			t.Fatalf("%d requests led to %d groups and %d replicated frames", i, groups, *replicated)
		}
		r.finishIO()
	}
	r.appendTurn(1)
	if r.appendTurn(1); *replicated != 5 {
		t.Errorf("%d of 5 frames were replicated: a lone request waits for the leader's disk", *replicated)
	}
}

func TestFramesCloseOncePerGroup(t *testing.T) {
	r, replicated := newSpacedLeader(t)
	before, start := r.store.stats.JournalGroups, r.clock.mono
	expect := func(when string, want int) {
		t.Helper()
		if groups := int(r.store.stats.JournalGroups - before); groups != want || *replicated != want {
			t.Fatalf("%s: %d groups and %d replicated frames, want %d of each", when, groups, *replicated, want)
		}
	}
	r.appendTurn(2)
	expect("with an idle journal", 1)
	for range 5 {
		r.clock.advance(10e3)
		r.appendTurn(1)
	}
	expect("during the fsync", 1)
	r.finishIO()
	r.appendTurn(1)
	expect("after the fsync", 1)
	if due := r.store.FlushDue(); due != start+testSpacing {
		t.Fatalf("the next group is due after %d ns, want %v", due-start, testSpacing)
	}
	last := r.clock.wall
	r.closed = func(frame []byte) {
		*replicated++
		if h := format.DecodeFrameHeader(frame); h.Span != 6 || h.AppendTime != last {
			t.Errorf("the frame has %d records and the time %d, want 6 and the last batch's %d",
				h.Span, h.AppendTime, last)
		}
	}
	r.clock.advance(r.store.FlushDue() - r.clock.mono)
	r.appendTurn(0)
	expect("when the next group is due", 2)
	if r.finishIO(); r.log.DurableOffset() != r.log.EndOffset() || r.store.FlushDue() != math.MaxInt64 {
		t.Errorf("durable up to %d of %d, next group due at %d", r.log.DurableOffset(), r.log.EndOffset(),
			r.store.FlushDue())
	}
}

func TestSpacingFollowsTheCommitTime(t *testing.T) {
	r, _ := newSpacedLeader(t)
	for _, c := range []struct{ commit, spacing int64 }{{20e3, 40e3}, {200e3, testSpacing}, {50e3, 100e3}} {
		for range 100 {
			r.clock.advance(1e6)
			r.appendTurn(2)
			r.clock.advance(c.commit)
			r.finishIO()
		}
		r.appendTurn(2)
		if got := r.store.FlushDue() - r.clock.mono + c.commit; got < c.spacing-1e3 || got > c.spacing+1e3 {
			t.Errorf("with commits of %d ns, groups are %d ns apart, want %d", c.commit, got, c.spacing)
		}
	}
}

func TestCommitIsOneDiskOperation(t *testing.T) {
	r, _ := newSpacedLeader(t)
	if r.appendTurn(1); r.driver.Pending() != 1 {
		t.Errorf("the commit has %d operations, want 1", r.driver.Pending())
	}
}

// A synchronous write makes only itself durable, and replay stops at the first group that is missing.
func TestCommitSurvivesPowerLoss(t *testing.T) {
	for _, earlier := range []core.Durability{core.DurabilitySync, core.DurabilityBatch} {
		r := newFixture(t, nil)
		logs := r.serve(2, 3)
		for _, level := range []core.Durability{core.DurabilitySync, earlier} {
			if err := logs[0].tryAppendBatch(valueBatch([]byte("a")), 1, level); err != nil {
				t.Fatal(err)
			}
			r.settle()
		}
		logs[1].append(1, 10)
		r.settle()
		r.crash(1, mem.CrashOptions{Data: mem.FateDrop})
		if first, second := r.open(2).log.EndOffset(), r.open(3).log.EndOffset(); first != 2 || second != 1 {
			t.Errorf("after a %v write, %d and %d records survived, want 2 and 1", earlier, first, second)
		}
	}
}

func TestDriveThatIgnoresFUALosesCommitsOnlyIfTrusted(t *testing.T) {
	for _, trust := range []bool{false, true} {
		r := newFixture(t, func(o *storeFixtureOptions) {
			o.driver = mem.DriverOptions{IgnoresFUA: true, TrustFUA: trust}
		})
		o := r.serve(16)[0]
		o.append(1, 10)
		r.until("the commit", func() bool { return o.log.DurableOffset() == 1 })
		r.crash(1, dropAll)
		if lost := r.open(16).log.EndOffset() == 0; lost != trust {
			t.Errorf("trusting FUA is %v, and losing the commit is %v", trust, lost)
		}
	}
}

// The followers must be able to commit while the leader's disk hangs.
func TestFramesAreReplicatedWhileTheJournalHangs(t *testing.T) {
	r, replicated := newSpacedLeader(t)
	r.appendTurn(2)
	r.appendTurn(2)
	r.clock.advance(core.CommitWaitMax)
	if r.appendTurn(0); *replicated != 2 {
		t.Errorf("%d frames were replicated, want 2", *replicated)
	}
}

// Recycling and eviction request a flush only once, so an open frame must not make it miss.
func TestOpenFrameDoesNotBlockAFlush(t *testing.T) {
	r, _ := newSpacedLeader(t)
	r.appendTurn(2)
	index := r.log.LastIndex()
	r.store.logs.requestFlush(r.log, index)
	r.appendTurn(2)
	r.clock.advance(testSpacing) // the frame goes to the journal first
	r.until("the flush", func() bool { return r.log.sealed.Index >= index })
}

// Whatever happens to a log while a frame is open, the frame must become durable and keep its batches.
func TestOpenFrameSurvives(t *testing.T) {
	for _, c := range []struct {
		name  string
		event func(r *fixtureReplica)
		// closes is true if the frame must not wait for the next group.
		closes bool
	}{
		{"a lookup by time", func(r *fixtureReplica) { r.store.LookupTime(r.log, 0, new(fixtureLookup)) }, true},
		{"a state file", func(r *fixtureReplica) { r.store.snapshots.take(r.log) }, true},
		{"a leader change", func(r *fixtureReplica) { r.store.StepDown(r.log) }, true},
		{"a shutdown", func(r *fixtureReplica) { r.store.Stop() }, true},
		{"durability none", func(r *fixtureReplica) {
			o := r.log.options
			o.Durability = core.DurabilityNone
			r.store.SetOptions(r.log, o)
		}, true},
		{"an eviction", func(r *fixtureReplica) { r.store.tails.evict(evictBatchBytes) }, false},
		{"a tick", func(r *fixtureReplica) {
			r.store.logs.visitSoon(r.log)
			r.store.Tick(r.clock.mono)
		}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, _ := newSpacedLeader(t)
			r.appendTurn(2)
			if r.appendTurn(3); !r.log.chunks.last().frameOpen {
				t.Fatal("the frame is not open")
			}
			index, end := r.log.LastIndex(), r.log.EndOffset()
			c.event(r)
			if r.appendTurn(0); c.closes && r.log.chunks.last().frameOpen {
				t.Error("the frame is still open")
			}
			r.clock.advance(testSpacing)
			r.until("the fsync", func() bool { return r.log.DurableOffset() == end })
			r.store.Commit(r.log, index)
			if r.log.AppliedIndex() != index || r.log.CommitOffset() != end {
				t.Errorf("applied up to index %d and offset %d, want %d and %d", r.log.AppliedIndex(),
					r.log.CommitOffset(), index, end)
			}
		})
	}
}

// A frame that is still open has no header yet, and must not pass for an expired one.
func TestRetentionKeepsAnOpenFrame(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.log.RetentionNanos = 1e9 })
	o := r.serve(16)[0]
	o.append(1, 10)
	r.settle()
	r.clock.advance(2e9)
	o.append(1, 10)
	r.tick(1)
	if start := o.log.StartOffset(); start != 1 {
		t.Errorf("the log starts at %d, want 1: only the first record has expired", start)
	}
}

func TestBacklogOfSmallBatchesBypassesTheJournal(t *testing.T) {
	const batchBytes = 26_000
	for _, c := range []struct {
		name    string
		batches int
		full    bool
		direct  bool
	}{
		{"below the threshold", directBytesMin/batchBytes - 1, false, false},
		{"above the threshold", directBytesMin/batchBytes + 1, false, true},
		{"on a full disk", directBytesMin/batchBytes + 1, true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newFixture(t, nil)
			o := r.serve(16)[0]
			for range 20 { // the log's buffers grow to their full size
				o.append(1, batchBytes)
			}
			r.store.logs.requestFlush(o.log, o.log.index)
			r.settle()
			before := r.store.Stats()
			for range 5 {
				for range c.batches {
					o.append(1, batchBytes)
				}
				r.store.full = c.full
				r.until("the ack", func() bool { return o.log.DurableOffset() == o.log.EndOffset() })
				r.store.full = false
			}
			after := r.store.Stats()
			if direct := after.JournalBytes == before.JournalBytes; direct != c.direct {
				t.Errorf("the journal got %d bytes", after.JournalBytes-before.JournalBytes)
			}
			written, payload := after.Written-before.Written, after.AppendBytes-before.AppendBytes
			if c.direct && float64(written) > 1.03*float64(payload) {
				t.Errorf("%d bytes were written for %d, want less than 3%% of overhead", written, payload)
			}
			r.crash(1, dropAll)
			recovered := r.open(16)
			if r.store.Start(); recovered.sum != o.sum {
				t.Errorf("after a power failure the log ends at %d, want %d", recovered.log.EndOffset(),
					o.log.EndOffset())
			}
		})
	}
}

func TestACommitDelayIsBounded(t *testing.T) {
	for _, c := range []struct{ commit, delay int64 }{{40e3, 20e3}, {10e6, IdleWaitNanosMax}} {
		r, _ := newSpacedLeader(t)
		r.appendTurn(1)
		r.clock.advance(c.commit)
		r.store.Flush(r.clock.mono)
		r.finishIO()
		before, due := r.store.stats.JournalGroups, r.clock.mono+c.delay
		r.store.DelayCommit(r.clock.mono)
		if r.appendTurn(1); r.store.stats.JournalGroups != before || r.store.FlushDue() != due {
			t.Fatalf("%+v: the next flush is due at %d, want the group to wait until %d", c, r.store.FlushDue(), due)
		}
		r.clock.advance(c.delay)
		r.store.DelayCommit(r.clock.mono)
		if r.appendTurn(0); r.store.stats.JournalGroups != before+1 {
			t.Errorf("%+v: a second call extended the delay", c)
		}
		r.finishIO()
	}
}
