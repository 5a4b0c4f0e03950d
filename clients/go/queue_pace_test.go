package pulsemq

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// pacedWorker drives a pace in simulated time.
type pacedWorker struct {
	pace
	now time.Time
}

func newPacedWorker(concurrency int, roundTrip time.Duration) *pacedWorker {
	w := &pacedWorker{pace: newPace(&queueConfig{concurrency: concurrency}), now: time.Unix(1, 0)}
	w.respond(roundTrip)
	return w
}

func (w *pacedWorker) respond(after time.Duration) {
	sent := w.now
	w.now = sent.Add(after)
	w.responded(1, sent, w.now)
}

// round waits a round trip for as many jobs as the credit allows, runs them, and returns their number.
func (w *pacedWorker) round(each time.Duration) int {
	w.respond(w.roundTrip)
	jobs, arrived := w.credit, w.now
	for i := range jobs {
		w.now = arrived.Add(time.Duration(i/w.least+1) * each)
		w.handled(&QueueMessage{arrived: arrived}, w.now)
	}
	return jobs
}

func TestDistantWorkerDrainsABurstInAFewRoundTrips(t *testing.T) {
	w := newPacedWorker(1, 250*time.Millisecond)
	for round, want := range []int{1, 1, 6, 49, 421, 3635, 1 + paceMax} {
		if got := w.round(time.Microsecond); got != want {
			t.Fatalf("round trip %d brought %d jobs, want %d", round, got, want)
		}
	}
}

func TestNearbyWorkerStartsWithoutAPrefetch(t *testing.T) {
	w := newPacedWorker(1, time.Millisecond)
	for range paceAfter + 1 {
		if got := w.round(time.Microsecond); got != 1 {
			t.Fatalf("leased %d jobs at a time, want 1", got)
		}
	}
	if w.credit == 1 {
		t.Error("expected a prefetch after the first jobs")
	}
}

func TestPrefetchFollowsTheJobTimeAndTheRoundTrip(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		concurrency     int
		roundTrip, each time.Duration
		want            int
	}{
		{1, ms, 20 * ms, 5}, {1, 250 * ms, 20 * ms, 17}, {1, 250 * ms, time.Second, 0}, {32, 250 * ms, time.Second, 0},
	} {
		w := newPacedWorker(c.concurrency, c.roundTrip)
		for range 3 {
			w.round(time.Microsecond)
		}
		for range 50 {
			w.round(c.each)
		}
		if got := w.credit - c.concurrency; got != c.want {
			t.Errorf("%+v: the prefetch is %d", c, got)
		}
	}
}

// Each job takes 10 s to cross a slow link, and no time to run.
func TestJobsThatArriveFarApartEarnNoPrefetch(t *testing.T) {
	for _, roundTrip := range []time.Duration{time.Millisecond, 250 * time.Millisecond} {
		w := newPacedWorker(1, roundTrip)
		for range 40 {
			w.now = w.now.Add(10 * time.Second)
			if got := w.round(100 * time.Microsecond); got != 1 {
				t.Fatalf("leased %d jobs at a time with a round trip of %v, want 1", got, roundTrip)
			}
		}
	}
}

func TestWorkerReleasesASlowBurstThatUsedOldCredit(t *testing.T) {
	w := newPacedWorker(1, time.Millisecond)
	for range 36 {
		w.round(100 * time.Microsecond)
	}
	arrived := w.now.Add(time.Minute)
	q := &QueueConsumer{pace: w.pace}
	l := idleLeasing(q, proto.TopicPartition{})
	q.all = map[*leasing]struct{}{l: {}}
	for offset := range int64(1000) {
		m := &QueueMessage{Record: Record{Offset: offset}, arrived: arrived}
		q.ready, l.held[m] = append(q.ready, m), struct{}{}
	}
	for i, want := range []int{999, 998, 3} {
		m, now := q.first(), arrived.Add(time.Duration(i+1)*50*time.Millisecond)
		l.drop(m)
		q.pace.handled(m, now)
		q.polled = now
		if q.rest(now); len(l.held) != want {
			t.Fatalf("the worker holds %d jobs after %v, want %d", len(l.held), now.Sub(arrived), want)
		}
	}
	if m := q.first(); m.Offset != 3 {
		t.Errorf("the next job has offset %d, want 3", m.Offset)
	}
	if q.pace.hoarding(2, arrived, arrived.Add(time.Second)) {
		t.Error("an excess no larger than the prefetch would be released")
	}
}

// A job that had to wait for a CPU, among thousands of quick ones, changes nothing.
func TestPrefetchSurvivesOneSlowJob(t *testing.T) {
	w := newPacedWorker(1, time.Millisecond)
	for range 40 {
		w.round(time.Microsecond)
	}
	if w.handled(&QueueMessage{arrived: w.now}, w.now.Add(10*time.Millisecond)); w.credit != 1+paceMax {
		t.Errorf("the credit is %d, want %d", w.credit, 1+paceMax)
	}
}

func TestPrefetchShrinksOnASaturatedLinkAndInAStall(t *testing.T) {
	w := newPacedWorker(1, 250*time.Millisecond)
	for range 5 {
		w.round(time.Microsecond)
	}
	if w.respond(10 * time.Second); w.ahead() != 16 {
		t.Errorf("the prefetch is %d after about 460 jobs took 10 s to arrive, want 16", w.ahead())
	}
	if w.waiting(w.now, w.now.Add(400*time.Millisecond)); w.credit != 1 || w.ahead() != 0 {
		t.Errorf("the credit is %d and the prefetch %d after a stall, want 1 and 0", w.credit, w.ahead())
	}
}

func TestAWorkerWatchesItsPrefetchOnlyWhileJobsWait(t *testing.T) {
	q := &QueueConsumer{pace: pace{least: 1, credit: 10}, polls: 1, beats: make(chan struct{}, 1)}
	for _, jobs := range []int{1, 2, 1} {
		if q.watchPrefetch() {
			t.Fatal("an idle worker watches its prefetch")
		}
		q.ready = make([]*QueueMessage, jobs)
		q.wakePoll()
		q.ready = nil
		want := jobs > q.polls
		if woken, watches := len(q.beats) > 0, q.watchPrefetch(); woken != want || watches != want {
			t.Fatalf("%d jobs for one handler: woken %v, watches %v, want %v", jobs, woken, watches, want)
		}
		if want {
			<-q.beats
		}
	}
}
