package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// expiredFixture is a log of 40 records in one segment, about half of which have expired.
func expiredFixture(t *testing.T, level core.Level) (*fixture, *storeFixtureOwner) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.log.RetentionNanos = 20 * second })
	r.store.ports.Level = func() core.Level { return level }
	o := r.serve(16)[0]
	for range 40 {
		o.append(1, 100)
		r.tick(second)
	}
	o.startsAt(20)
	return r, o
}

// wantReadableFrom checks that reads of expired records work from an offset on, and not before it.
func (o *storeFixtureOwner) wantReadableFrom(from core.Offset) {
	t := o.fixture.t
	t.Helper()
	for offset := max(from-1, 0); offset <= from; offset++ {
		r := &fixtureRead{Read: Read{Log: o.log, Offset: offset, Limit: o.log.EndOffset(), BytesMax: 1, AlsoExpired: true}}
		if r.Owner = r; !o.fixture.store.Read(&r.Read) {
			o.fixture.until("the read", func() bool { return r.done })
		}
		_, outside := errors.AsType[*RangeError](r.Err)
		if offset < from && !outside || offset == from && (r.Err != nil || r.Records != 1 || r.Next != from+1) {
			t.Fatalf("a read at %d got %d records up to %d and the error %v, but the log should be readable from %d",
				offset, r.Records, r.Next, r.Err, from)
		}
		r.Release()
	}
}

func TestExpiredRecordsStayReadableAfterACrashUnlessTrimmed(t *testing.T) {
	for _, trimmed := range []core.Offset{0, 7} {
		for _, withState := range []bool{false, true} {
			r, o := expiredFixture(t, core.LevelNewest)
			if err := r.store.Trim(o.log, trimmed); err != nil {
				t.Fatal(err)
			}
			r.tick(2 * second)
			o.wantReadableFrom(trimmed)
			if withState {
				r.store.logs.requestFlush(o.log, o.log.index)
				r.settle()
				r.store.saveState(o.log)
				r.until("the state file", func() bool { return o.log.states.index == o.log.index })
			}
			r.crash(1, dropAll)
			r.reopen(16)[0].wantReadableFrom(trimmed)
		}
	}
}

// Until a migration commits, the old release must be able to open the log, so its frames and state files show retention as a trim.
func TestExpiryIsNotStoredBeforeItsFeatureLevel(t *testing.T) {
	r, o := expiredFixture(t, core.LevelHandover-1)
	o.wantReadableFrom(0)
	r.store.logs.requestFlush(o.log, o.log.index)
	r.settle()
	r.store.saveState(o.log)
	r.until("the state file", func() bool { return o.log.states.index == o.log.index })
	start := o.log.StartOffset()
	r.crash(1, dropAll)
	r.reopen(16)[0].wantReadableFrom(start)
}

func TestRetentionAtAnOlderLevelIsNotAKnownTrim(t *testing.T) {
	r, _ := expiredFixture(t, core.LevelHandover-1)
	r.crash(1, dropAll)
	r.store.ports.Level = func() core.Level { return core.LevelNewest }
	if l := r.reopen(16)[0].log; l.TrimmedOffset() == 0 || l.KnownTrim() != 0 {
		t.Errorf("the log may be trimmed to %d, and is known to be trimmed to %d; want only the former", l.TrimmedOffset(), l.KnownTrim())
	}
}

func TestAnEvictionIsKnownFromItsLevelOn(t *testing.T) {
	for level, want := range map[core.Level]core.Offset{core.LevelSafeDefaults - 1: 0, core.LevelSafeDefaults: 5} {
		leader, follower := newReplica(t, func(o *storeFixtureOptions) { o.log.Evicts = true }), newReplica(t, nil)
		leader.store.ports.Level = func() core.Level { return level }
		leader.lead(1)
		leader.write(9, 10)
		leader.commitAll()
		if err := leader.store.SetLogStart(leader.log, 5); err != nil {
			t.Fatal(err)
		}
		leader.settle()
		leader.commitAll()
		follower.promise(1)
		follower.catchUp(leader)
		follower.commitAll()
		follower.settle()
		for _, l := range []*Log{leader.log, follower.log} {
			if l.StartOffset() != 5 || l.KnownTrim() != want || l.TrimmedOffset() != 0 {
				t.Errorf("level %d: the start is %d, known to %d and trimmed to %d; want 5, %d and 0", level,
					l.StartOffset(), l.KnownTrim(), l.TrimmedOffset(), want)
			}
		}
	}
}

func TestAFollowerLearnsWhatMovedItsStartEarly(t *testing.T) {
	for name, want := range map[string]core.Offset{"retention": 0, "a trim": 5} {
		leader, r := newReplica(t, nil), newReplica(t, nil)
		leader.lead(1)
		leader.write(9, 10)
		leader.commitAll()
		r.promise(1)
		r.catchUp(leader)
		r.commitAll()
		r.settle()
		move := leader.store.SetLogStart
		if want > 0 {
			move = leader.store.Trim
		}
		if err := move(leader.log, 5); err != nil || !r.store.AdvanceFollowerStart(r.log, 5) {
			t.Fatalf("%s: the log start did not move: %v", name, err)
		}
		r.settle()
		r.powerCut()
		leader.settle()
		leader.commitAll()
		r.catchUp(leader)
		r.commitAll()
		r.settle()
		if start, known := r.log.StartOffset(), r.log.KnownTrim(); start != 5 || known != want {
			t.Errorf("%s: the follower starts at %d with a known trim to %d, want 5 and %d", name, start, known, want)
		}
	}
}
