package window

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const second = int64(time.Second)

// recoveredWindow returns a new leader's window whose first records have been delivered once.
func recoveredWindow(records int64) *Window {
	w := New(0, 1)
	w.Apply(&Op{Kind: Lease, Next: records, Attempts: 1}, 0)
	w.Recover(0, 0, 0, 0, func(uint16) int64 { return second })
	return w
}

func TestAdoptedJobsSurviveTheNextMove(t *testing.T) {
	want := []MovedJobs{{Range{5, 6}, MovedUnknown, 1, second}, {Range{4, 5}, MovedWaiting, 1, 0},
		{Range{3, 4}, MovedWaiting, 1, 7}, {Range{2, 3}, MovedLeased, 1, 8}, {Range{0, 2}, MovedShared, 1, 9}}
	w := recoveredWindow(6)
	w.AdoptJobs(MovedJobs{Range{0, 6}, MovedWaiting, 2, 0}, 0, 0) // for another attempt
	for _, jobs := range want {
		w.AdoptJobs(jobs, 0, 0)
	}
	if got := w.MovedJobs(0, nil); !slices.Equal(got, want) || w.Leased() != 3 || w.Ready() != 1 {
		t.Errorf("%d jobs are leased and %d are ready: %+v", w.Leased(), w.Ready(), got)
	}
	w.check(t)
}

func TestOnlyAShareConsumerGetsItsAttemptBack(t *testing.T) {
	w := recoveredWindow(2)
	w.AdoptJobs(MovedJobs{Range{0, 1}, MovedShared, 1, second}, 0, 0)
	w.AdoptJobs(MovedJobs{Range{1, 2}, MovedLeased, 1, second}, 0, 0)
	if e := w.Expire(second, 0, 1, noRest, onTime); !slices.Equal(e.Returned, []Range{{0, 1}}) ||
		!slices.Equal(e.Abandoned, []Range{{1, 2}}) || e.TimedOut != 0 {
		t.Errorf("got %+v, want job 0 returned and job 1 abandoned", e)
	}
}

func TestALateHandoverDoesNotShortenAnExtension(t *testing.T) {
	for _, state := range []MovedState{MovedWaiting, MovedLeased, MovedUnknown} {
		w := recoveredWindow(1)
		w.Postpone(1, 0, 1, 0, second/2)
		w.AdoptJobs(MovedJobs{Range{0, 1}, state, 1, 1}, 0, 0)
		if w.Expire(second/2-1, 0, 0, noRest, onTime); w.Ready() != 0 {
			t.Errorf("state %d: the job is ready before its extension has ended", state)
		}
	}
}

func TestAMoveDoesNotShortenTheWaitForAFinalAttempt(t *testing.T) {
	for _, state := range []MovedState{MovedWaiting, MovedLeased, MovedUnknown} {
		w := recoveredWindow(1)
		w.AdoptJobs(MovedJobs{Range{0, 1}, state, 1, 1}, 0, 1)
		if early, due := w.Expire(second-1, 0, 1, noRest, onTime), w.Expire(second, 0, 1, noRest, onTime); len(early.Abandoned) != 0 ||
			len(due.Abandoned) != 1 {
			t.Errorf("state %d: got %+v and then %+v, want the job abandoned after a second", state, early, due)
		}
	}
}

func TestANewGateDoesNotCopyIdleKeys(t *testing.T) {
	hourly := KeyLimits{core.CountUnlimited, core.PerSecond / 3600}
	w := New(0, 1)
	w.Gate(hourly, nil, 0)
	for hash := range uint64(10_000) {
		w.AdoptKeys([]KeyWait{{1 + hash, 60 * second}}, true, 0)
	}
	if allocs := testing.AllocsPerRun(1, func() { w.Gate(hourly, nil, 0) }); allocs > 2 || w.gate.count != 10_000 {
		t.Errorf("got %v allocations and %d keys, want at most 2 and 10000", allocs, w.gate.count)
	}
}

func TestANewGateCountsAKeysJobsOnce(t *testing.T) {
	w := New(0, 1)
	for range 2 {
		w.Gate(KeyLimits{1, core.PerSecond}, nil, 0)
		for w.Unread() < 3 {
			w.Admit(7, 0)
		}
	}
	for offset := range int64(3) {
		now := (1 + offset) * second
		w.Expire(now, 0, 0, noRest, onTime)
		if span, _ := w.Claim(&ClaimLimits{Records: 3, End: 3, WindowMax: 3, Now: now}, nil); span.Records != 1 || span.Base != offset {
			t.Fatalf("claimed %+v, want only job %d", span, offset)
		}
		w.Apply(&Op{Kind: Settle, Base: offset, Next: offset + 1}, 0)
	}
}

func TestKeysKeepTheirWaits(t *testing.T) {
	hourly := KeyLimits{core.CountUnlimited, core.PerSecond / 3600}
	// claimAt counts the jobs that can be claimed. The keys of the two jobs are 1 and 2.
	claimAt := func(w *Window, now int64) int {
		for w.Unread() < 2 {
			w.Admit(uint64(1+w.Unread()), now)
		}
		w.Expire(now, 0, 0, noRest, onTime)
		span, _ := w.Claim(&ClaimLimits{Records: 2, End: 2, WindowMax: 2, Now: now}, nil)
		return span.Records
	}
	for _, rescan := range []bool{false, true} {
		w := New(0, 1)
		w.Gate(hourly, nil, 0)
		w.AdoptKeys([]KeyWait{{1, 60 * second}}, true, 0)
		if w.ReleaseKeys(0, 0); rescan {
			w.Gate(hourly, nil, 0)
		}
		if got := []int{claimAt(w, 0), claimAt(w, 59*second), claimAt(w, 60*second)}; !slices.Equal(got, []int{1, 0, 1}) {
			t.Errorf("rescan %v: claimed %v jobs after 0, 59 and 60 seconds, want [1 0 1]", rescan, got)
		}
	}
}

// With queue.attempts=relaxed, the log doesn't have the attempts of a job that is waiting for its next one.
func TestAReadyJobKeepsItsAttemptsInANewWindow(t *testing.T) {
	old := recoveredWindow(1)
	old.Expire(second, 0, 0, noRest, onTime)
	w := New(0, 1)
	w.AdoptHeld(old.HeldJobs(), 1)
	w.Expire(2*second, 0, 0, noRest, onTime)
	if attempts := w.LeastAttempts(&ClaimLimits{Records: 1, End: 1, WindowMax: 1}); attempts != 1 || w.Ready() != 1 {
		t.Errorf("%d jobs are ready, with %d attempts, want one job with one attempt", w.Ready(), attempts)
	}
	w.check(t)
}
