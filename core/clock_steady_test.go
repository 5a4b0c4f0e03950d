package core

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"
)

const (
	hour = int64(time.Hour)
	day  = 24 * hour
	year = 365 * day
)

// timedMachine has clocks that are set and that restart, and knows the true time.
type timedMachine struct {
	truth    int64 // nobody in the broker sees it
	wrong    int64 // wall clock minus truth
	started  int64 // truth when the monotonic clock began
	clock    SteadyClock
	saved    ClockState
	credited int64 // of downtimes that did not happen
}

func newTimedMachine(truth, wrong int64) *timedMachine {
	m := &timedMachine{truth: truth, wrong: wrong}
	m.start()
	return m
}

func (m *timedMachine) wall() int64      { return m.truth + m.wrong }
func (m *timedMachine) monotonic() int64 { return m.truth - m.started + 1 }

// start makes a process that knows what was saved. It returns what it counts of the gap.
func (m *timedMachine) start() int64 {
	m.started = m.truth
	clock, _, counted := NewSteadyClock(m.saved,
		ClockReading{Wall: m.wall(), Monotonic: m.monotonic(), Synced: m.wrong == 0}, hour)
	m.clock = clock
	m.save()
	return counted
}

func (m *timedMachine) save() { m.saved = m.clock.State(m.wrong == 0) }

// run lets time pass; the clocks are read every now and then.
func (m *timedMachine) run(nanos int64) {
	for end := m.truth + nanos; m.truth < end; {
		m.truth = min(end, m.truth+max(int64(time.Second), nanos/16))
		m.clock.Read(m.wall(), m.monotonic())
	}
	m.save()
}

// set sets the wall clock.
func (m *timedMachine) set(wrong int64) {
	m.wrong = wrong
	m.clock.Read(m.wall(), m.monotonic())
	m.save()
}

// restart ends the process and starts one after a downtime, in which the clock may be set.
func (m *timedMachine) restart(down, wrong int64) (counted int64) {
	m.truth += down
	m.wrong = wrong
	counted = m.start()
	m.credited += max(0, counted-down)
	return counted
}

func (m *timedMachine) age(wall int64) int64 { return m.clock.Age(wall, m.monotonic()) }

var in2026 = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC).UnixNano()

// What was stored an hour ago is an hour old, whatever the clock said then and says at present,
// while the process runs and over a restart.
func TestSteadyClockKeepsAges(t *testing.T) {
	to1970, to2046 := -in2026+hour, 20*year
	for _, c := range []struct {
		name         string
		first, after int64 // how wrong the clock is when the record is stored, and later
	}{
		{"right", 0, 0},
		{"1970, then right", to1970, 0},
		{"2046, then right", to2046, 0},
		{"a month behind, then right", -30 * day, 0},
		{"two days ahead, then right", 2 * day, 0},
		{"right, then a year ahead", 0, year},
		{"right, then 1970", 0, to1970},
	} {
		for _, restart := range []string{"no", "before", "while", "after"} {
			t.Run(fmt.Sprintf("%s, restart %s", c.name, restart), func(t *testing.T) {
				m := newTimedMachine(in2026, c.first)
				stored := m.wall()
				m.run(hour / 2)
				if restart == "before" {
					m.restart(0, c.first)
				}
				if restart == "while" {
					m.restart(0, c.after)
				} else {
					m.set(c.after)
				}
				if restart == "after" {
					m.restart(0, c.after)
				}
				m.run(hour / 2)
				if age := m.age(stored); age < hour-clockStepMax || age > hour+clockStepMax {
					t.Errorf("after an hour the record is %v old", time.Duration(age))
				}
				if age := m.age(m.wall()); age < -clockStepMax || age > clockStepMax {
					t.Errorf("a new record is %v old", time.Duration(age))
				}
			})
		}
	}
}

// A downtime counts when it is short, or when a time service vouches for both its ends.
func TestSteadyClockDowntime(t *testing.T) {
	for _, c := range []struct {
		down, before, after, counted int64
	}{
		{hour / 2, 1, 1, hour / 2}, // the clock is a nanosecond off: nobody keeps it
		{3 * day, 1, 1, 0},
		{3 * day, 0, 0, 3 * day},
		{3 * day, 0, 1, 0},
		{3 * day, 1, 0, 0},
		{hour / 2, 0, -day, 0}, // it went back
	} {
		m := newTimedMachine(in2026, c.before)
		stored := m.wall()
		if counted := m.restart(c.down, c.after); counted != c.counted {
			t.Errorf("of a downtime of %v %v count, want %v (clock off by %d, then %d)",
				time.Duration(c.down), time.Duration(counted), time.Duration(c.counted), c.before,
				c.after)
		}
		if at := m.clock.Schedule(m.monotonic()) -
			stored; at < min(c.down, max(0, c.down+c.after))-clockStepMax ||
			at > c.down+clockStepMax {
			t.Errorf("after a downtime of %v delays have gone on by %v", time.Duration(c.down),
				time.Duration(at))
		}
		if age := m.age(stored); age < c.counted-clockStepMax || age > c.counted+clockStepMax {
			t.Errorf("after a downtime of %v a record is %v old, want %v", time.Duration(c.down),
				time.Duration(age), time.Duration(c.counted))
		}
	}
}

// Whatever happens to the clocks, nothing is taken for older than it is, but for downtimes that
// were believed; and once the clock is left alone, everything grows old.
func TestSteadyClockModel(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		wrong := rapid.OneOf(rapid.Just(int64(0)), rapid.Int64Range(-in2026, 20*year),
			rapid.Int64Range(-3*hour, 3*hour))
		m := newTimedMachine(in2026, wrong.Draw(rt, "first"))
		type record struct{ wall, truth int64 }
		var records []record
		for i := range rapid.IntRange(1, 80).Draw(rt, "steps") {
			switch rapid.SampledFrom([]string{"run", "run", "set", "restart", "suspend"}).Draw(rt,
				"step") {
			case "run":
				m.run(rapid.Int64Range(1, 3*day).Draw(rt, "time"))
			case "set":
				m.set(wrong.Draw(rt, "wrong"))
			case "restart":
				m.restart(rapid.Int64Range(0, 3*hour).Draw(rt, "down"), wrong.Draw(rt, "wrong"))
			case "suspend": // the monotonic clock stands still
				down := rapid.Int64Range(0, day).Draw(rt, "down")
				m.truth, m.started = m.truth+down, m.started+down
				m.clock.Read(m.wall(), m.monotonic())
				m.save()
			}
			records = append(records, record{m.wall(), m.truth})
			for _, r := range records {
				if age, truth := m.age(r.wall), m.truth-r.truth; age > truth+m.credited+int64(i+2)*clockStepMax {
					rt.Fatalf("step %d: a record of %v is taken to be %v old", i,
						time.Duration(truth), time.Duration(age))
				}
			}
			if len(m.clock.eras) > ClockErasMax {
				rt.Fatalf("%d eras", len(m.clock.eras))
			}
		}
		for range 4 {
			m.run(40 * year) // further than any clock was wrong
		}
		for _, r := range records {
			if age := m.age(r.wall); age < year {
				rt.Fatalf("after 160 years a record is taken to be %v old", time.Duration(age))
			}
		}
	})
}

// However often a clock is set, ages stay right: eras that are alike become one.
func TestSteadyClockManySteps(t *testing.T) {
	m := newTimedMachine(in2026, -30*day)
	behind := m.wall()
	m.run(hour)
	m.set(0)
	right := m.wall()
	for i := range int64(1000) { // a clock that is set by two seconds every hour
		m.run(hour)
		m.set(i % 2 * 2e9)
	}
	for _, c := range []struct{ wall, want int64 }{{behind, 1001 * hour}, {right, 1000 * hour}} {
		if age := m.age(c.wall); age < c.want-int64(time.Minute) ||
			age > c.want+int64(time.Minute) {
			t.Errorf("a record of %v is taken to be %v old", time.Duration(c.want),
				time.Duration(age))
		}
	}
}

// A crash may lose an era that has just begun. What was stored in it counts from the next start on,
// and does not stay for the twenty years that the clock was ahead.
func TestSteadyClockLostEra(t *testing.T) {
	m := newTimedMachine(in2026, 0)
	m.run(hour)
	before := m.saved
	m.set(20 * year)
	stored := m.wall()
	m.saved = before
	m.restart(0, 0)
	if age := m.age(stored); age > clockStepMax {
		t.Errorf("a new record is taken to be %v old", time.Duration(age))
	}
	m.run(3 * day)
	if age := m.age(stored); age < 3*day-clockStepMax || age > 3*day+clockStepMax {
		t.Errorf("after three days it is taken to be %v old", time.Duration(age))
	}
}

// What is stored while the era of a clock that was set is not on disk keeps its age when a crash
// loses that era. Once the era is there, the wall clock is what counts.
func TestSteadyClockStamp(t *testing.T) {
	for _, wrong := range []int64{-in2026 + hour, -30 * day, 2 * day, 20 * year} {
		m := newTimedMachine(in2026, 0)
		m.run(hour)
		onDisk := m.saved
		stamp := func(p ClockState) int64 {
			return m.clock.Stamp(m.wall(), m.monotonic(), p.Eras[len(p.Eras)-1].Ahead)
		}
		if got := stamp(onDisk); got != m.wall() {
			t.Errorf("nobody set the clock: the stamp is %d, want %d", got, m.wall())
		}
		m.set(wrong)
		m.run(int64(time.Minute))
		stored := stamp(onDisk)
		if got := stamp(m.saved); got != m.wall() {
			t.Errorf("the era is on disk: the stamp is %d, want %d", got, m.wall())
		}
		m.saved = onDisk
		m.restart(0, 0) // the clock is right again, and nothing tells of the lost era
		for _, want := range []int64{0, 3 * day} {
			m.run(want)
			if age := m.age(stored); age > want+clockStepMax || age < want-2*int64(time.Minute) {
				t.Errorf("clock off by %v: what is %v old is taken to be %v old",
					time.Duration(wrong), time.Duration(want), time.Duration(age))
			}
		}
	}
}

// A clock that was set ahead reaches times that the era before went on to. They are of both, and
// the one that makes younger counts.
func TestSteadyClockStampOverlaps(t *testing.T) {
	m := newTimedMachine(in2026, 0)
	m.run(hour)
	onDisk := m.saved.Eras[0].Ahead
	m.set(2 * day)
	m.run(3 * day) // the disk takes nothing for so long
	stored := m.clock.Stamp(m.wall(), m.monotonic(), onDisk)
	m.run(hour)
	if age := m.age(stored); age > hour+clockStepMax {
		t.Errorf("after an hour a record is %v old", time.Duration(age))
	}
}
