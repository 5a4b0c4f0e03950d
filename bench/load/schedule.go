package load

import "time"

// Schedule says when the requests of one connection are due.
//
// At a fixed rate, requests are evenly spaced and assigned to the connections round robin. Without
// a rate limit, interval is 0 and a request is due whenever there is room for it.
type Schedule struct {
	start    int64 // on the run's clock: when the first request of this connection is due
	interval int64 // nanoseconds between this connection's requests; 0 is unlimited
	end      int64 // nothing is due from here on
	sent     int64 // requests that have been sent
}

// Pace holds the settings that all connections' schedules share.
type Pace struct {
	Start       int64
	Duration    time.Duration
	Rate        float64 // total records per second; 0 is unlimited
	Records     int     // per request
	Connections int
}

// foreverMax is the duration of a run that has only a record limit.
const foreverMax = time.Duration(1 << 61)

// NewPace returns a pace that begins at start. A duration of 0 is unlimited.
func NewPace(start int64, duration time.Duration, rate float64, records, connections int) Pace {
	if duration == 0 {
		duration = foreverMax
	}
	return Pace{Start: start, Duration: duration, Rate: rate, Records: records,
		Connections: connections}
}

// Schedule returns one connection's schedule.
func (p Pace) Schedule(connection int) Schedule {
	s := Schedule{start: p.Start, end: p.Start + int64(p.Duration)}
	if p.Rate > 0 {
		between := float64(p.Records) / p.Rate * float64(time.Second)
		s.interval = max(int64(between*float64(p.Connections)), 1)
		s.start += int64(between * float64(connection))
	}
	return s
}

// Next returns when the next request is due, and whether it can be sent now.
func (s *Schedule) Next(now int64) (due int64, ready bool) {
	if s.interval == 0 {
		return now, now < s.end
	}
	due = s.start + s.sent*s.interval
	return due, due <= now && now < s.end
}

// Clamp returns now, but stops just before the end of the schedule until the first request has been
// sent. Otherwise a short run would send nothing if the process were paused as it began.
func (s *Schedule) Clamp(now int64) int64 {
	if s.sent == 0 && s.start < s.end {
		return min(now, s.end-1)
	}
	return now
}

// Sent moves on to the next request.
func (s *Schedule) Sent() { s.sent++ }

// Over reports whether the schedule has ended. Overdue requests are no longer sent after that.
func (s *Schedule) Over(now int64) bool { return now >= s.end }

// Wake returns the first time after now at which a request is due, or false if there is none.
func (s *Schedule) Wake(now int64) (int64, bool) {
	if s.interval == 0 {
		return 0, false
	}
	at := s.start
	if now >= s.start {
		at += ((now-s.start)/s.interval + 1) * s.interval
	}
	return at, at < s.end
}

// Late calls add with the due time of each request that was due before the end and has not been
// sent.
func (s *Schedule) Late(now int64, add func(due int64)) {
	if s.interval == 0 {
		return
	}
	for due := s.start + s.sent*s.interval; due < min(now, s.end); due += s.interval {
		add(due)
	}
}
