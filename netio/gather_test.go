package netio

import (
	"math/rand/v2"
	"testing"
	"time"
)

// pausedShare simulates ten seconds of reads, and returns the fraction of the time that the reactor
// spent pausing. Independent requests arrive at random at the given rate, and each waiting client sends
// one request per read.
func pausedShare(s *steadyLoad, rate float64, waitingClients uint64) float64 {
	const duration, roundTrip = 10 * time.Second, 250 * time.Microsecond
	random := rand.New(rand.NewPCG(1, 2))
	start, total := s.since, s.requests
	var now, arrival, paused time.Duration
	for now < duration {
		for total += waitingClients; rate > 0 && arrival <= now; total++ {
			arrival += time.Duration(random.ExpFloat64() / rate * 1e9)
		}
		if s.update(start.Add(now), total) {
			now, paused = now+s.pause(), paused+s.pause()
		} else {
			now += roundTrip
		}
	}
	return float64(paused) / float64(now)
}

func TestOnlySteadyLoadsAreReadInBatches(t *testing.T) {
	for name, c := range map[string]struct {
		rate        float64
		waiting     uint64
		least, most float64
	}{
		"light load":             {rate: 1000},
		"3,000 a second":         {rate: 3000, least: 0.85, most: 1},
		"30,000 a second":        {rate: 30_000, least: 0.95, most: 1},
		"heavy load":             {rate: 100_000},
		"one client that waits":  {waiting: 1, most: 0.003},
		"ten clients that wait":  {waiting: 10, most: 0.01},
		"both kinds of requests": {rate: 3000, waiting: 1, most: 0.03},
	} {
		if got := pausedShare(&steadyLoad{}, c.rate, c.waiting); got < c.least || got > c.most {
			t.Errorf("%s: paused for %.3f of the time, want %v to %v", name, got, c.least, c.most)
		}
	}
}

func TestPausesEndWhenAWaitingClientJoinsAndResumeWhenItLeaves(t *testing.T) {
	var s steadyLoad
	pausedShare(&s, 3000, 0)
	if got := pausedShare(&s, 3000, 1); got > 0.05 {
		t.Errorf("paused for %.3f of the time with a waiting client, want almost none", got)
	}
	if got := pausedShare(&s, 3000, 0); got < 0.7 {
		t.Errorf("paused for %.3f of the time after it left, want most of it", got)
	}
}

// A host that enforces a quota stops the machine at the end of each period. The requests that were due
// meanwhile arrive shortly after it resumes.
func TestPausesOutlastStallsOfTheHost(t *testing.T) {
	const perMilli, period, stall, catchUp = 10, 100, 25, 3 // the times are in milliseconds
	var s steadyLoad
	var total uint64
	reads, paused := 0, 0
	for now := range 10_000 {
		switch phase := now % period; {
		case phase >= period-stall:
			continue
		case phase < catchUp:
			total++
		default:
			total = uint64(now * perMilli)
		}
		if reads++; s.update(time.UnixMilli(int64(now)), total) {
			paused++
		}
	}
	if paused < reads*97/100 {
		t.Errorf("paused after %d of %d reads, want nearly all", paused, reads)
	}
}

func TestIdleTimeIsNotPartOfTheMeasuredRate(t *testing.T) {
	s, now, total := steadyLoad{backoff: steadyPeriod}, time.Unix(1, 0), uint64(0)
	for _, idle := range []time.Duration{0, 2 * time.Second, 0, 0} {
		now = now.Add(idle)
		for range 1000 {
			now, total = now.Add(time.Millisecond), total+8
			if s.update(now, total) && s.rate < 7900 {
				t.Fatalf("measured %.0f requests per second, want 8,000", s.rate)
			}
		}
	}
	if s.rate == 0 {
		t.Error("the pauses have not begun after the idle time")
	}
}

func TestPausesGrowOnlyWhileTheReactorWaitsForACPU(t *testing.T) {
	s := steadyLoad{rate: 10_000}
	for _, c := range []struct {
		name       string
		times      int
		late, want time.Duration
	}{
		{"normal wakeups", 200, 100 * time.Microsecond, steadyPauseMin},
		{"one stall", 1, time.Second, steadyPauseMin},
		{"overloaded CPUs", 50, time.Millisecond, steadyPauseMin + stretchMax},
		{"normal wakeups again", 100, 100 * time.Microsecond, steadyPauseMin},
	} {
		for range c.times {
			s.resumed(c.late)
		}
		if got := s.pause(); got != c.want {
			t.Errorf("%s: the pause is %v, want %v", c.name, got, c.want)
		}
	}
}

func TestLongerPausesStillEndForClientsThatWait(t *testing.T) {
	for waiting, most := range map[uint64]float64{1: 0.01, 10: 0.05} {
		if got := pausedShare(&steadyLoad{late: stretchMax}, 0, waiting); got > most {
			t.Errorf("%d waiting clients: paused for %.3f of the time, want at most %v", waiting, got, most)
		}
	}
}
