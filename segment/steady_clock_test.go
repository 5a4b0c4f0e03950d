package segment

import (
	"log/slog"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

const (
	trueStart = int64(1_800_000_000e9)
	decade    = 3650 * core.Day
)

// clockNode is a cluster node's store, of which only the clocks work. The true time is trueStart plus the
// monotonic time.
type clockNode struct {
	*Store
	t       *testing.T
	files   *mem.FS
	machine fixtureClock
}

func newClockNode(t *testing.T) *clockNode {
	n := &clockNode{t: t, files: mem.New()}
	n.restart(0, 0)
	return n
}

// restart starts the node after some downtime with a wrong clock, and saves that reading.
func (n *clockNode) restart(down, wrong time.Duration) {
	n.machine.mono += int64(down)
	n.machine.wall = trueStart + n.machine.mono + int64(wrong)
	dir, err := datadir.Open(n.files, datadir.Options{Shards: 1, JournalBytes: 4 << 20, JournalFileBytes: 1 << 20})
	if err != nil {
		n.t.Fatal(err)
	}
	e := &environment{dataDir: dir, log: slog.New(slog.DiscardHandler), wall: n.machine.wall, mono: n.machine.mono,
		options: Options{ClockJumpNanos: int64(time.Hour)},
		ports:   Ports{Clock: &core.ClusterClock{Machine: &n.machine, SkewMax: time.Minute}}}
	n.Store = &Store{environment: e, clock: clockMonitor{environment: e}}
	n.clock.start()
	n.saveClock()
}

func (n *clockNode) saveClock() {
	if err := n.dataDir.SaveClock(new(n.steady.State(false))); err != nil {
		n.t.Fatal(err)
	}
}

// hearPeers gives the node the true time, and returns the timestamp that it then uses for new data.
func (n *clockNode) hearPeers() int64 {
	n.clock.cluster.Agree(trueStart)
	n.clock.cluster.Confirmed.Store(true)
	return n.Stamp(n.ports.Clock.Now(), n.mono)
}

func TestPeersRevealTheDowntimeThatAWrongClockHid(t *testing.T) {
	for _, starts := range [][]time.Duration{{decade}, {-decade}, {-10 * time.Minute}, {decade, 0}, {decade, decade, -decade}} {
		n := newClockNode(t)
		for _, wrong := range starts {
			n.restart(time.Minute, wrong)
		}
		if stamp := n.hearPeers(); stamp != trueStart+n.mono {
			t.Errorf("clock off by %v: new timestamps are off by %v", starts, time.Duration(stamp-trueStart-n.mono))
		}
		if age := n.age(trueStart); age != n.mono {
			t.Errorf("clock off by %v: the age is %v, want %v", starts, time.Duration(age), time.Duration(n.mono))
		}
	}
}

func TestLongDowntimeCountsOnlyTowardTheLargestAge(t *testing.T) {
	n := newClockNode(t)
	n.restart(core.Day, decade)
	if age := n.AgeMax(trueStart, n.mono); age != 0 {
		t.Errorf("before the time is confirmed, the largest age is %v, want 0", time.Duration(age))
	}
	n.hearPeers()
	if age, largest := n.age(trueStart), n.AgeMax(trueStart, n.mono); age != 0 || largest != n.mono {
		t.Errorf("the age is %v and at most %v, want 0 and a day", time.Duration(age), time.Duration(largest))
	}
}

func TestTimestampFromAClockThatIsFarAheadMayBeOld(t *testing.T) {
	n := newClockNode(t)
	n.hearPeers()
	for ahead, want := range map[time.Duration]time.Duration{time.Second: -time.Second, time.Hour: time.Hour, decade: decade} {
		if got := time.Duration(n.AgeMax(trueStart+int64(ahead), n.mono)); got != want {
			t.Errorf("%v ahead: the largest age is %v, want %v", ahead, got, want)
		}
	}
}

// Without a majority, a node recognizes a wrong clock by comparing it with the latest time.
func TestCorrectedClockDoesNotRaiseTheLatestTime(t *testing.T) {
	n := newClockNode(t)
	n.restart(time.Minute, decade)
	n.hearPeers()
	want := trueStart + n.mono
	n.saveClock()
	n.restart(time.Minute, decade)
	if got := n.dataDir.LatestTime(n.ports.Clock, int64(time.Hour)); got != want {
		t.Errorf("the latest time is %v too late", time.Duration(got-want))
	}
}
