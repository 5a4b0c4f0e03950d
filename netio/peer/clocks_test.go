package peer

import (
	"log/slog"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

const (
	trueTime = int64(1_700_000_000e9)
	month    = 30 * int64(core.Day)
)

// testClock returns a fixed time that is ahead of trueTime.
type testClock struct{ ahead int64 }

func (c *testClock) Now() int64       { return trueTime + c.ahead }
func (c *testClock) Monotonic() int64 { return 1e9 }

func TestClocksFollowTheMajority(t *testing.T) {
	right, fast := link.Time{Wall: trueTime}, link.Time{Wall: trueTime + month}
	slow := link.Time{Wall: trueTime - month}
	for name, c := range map[string]struct {
		ahead int64
		peers []link.Time
		want  int64 // ahead of trueTime
	}{
		"a small skew is left alone":     {2e9, []link.Time{right, right}, 2e9},
		"this clock is fast":             {month, []link.Time{right, right}, 0},
		"this clock is slow":             {-month, []link.Time{right, right}, 0},
		"a peer is fast":                 {0, []link.Time{fast, right}, 0},
		"a peer is slow":                 {0, []link.Time{slow, right}, 0},
		"a tie goes to a past agreement": {-month, []link.Time{{Wall: trueTime, Agreed: trueTime}}, 0},
		"a wrong peer knows the time":    {0, []link.Time{{Wall: slow.Wall, Agreed: trueTime}}, 0},
	} {
		clock := &core.ClusterClock{Machine: &testClock{c.ahead}, SkewMax: time.Minute}
		clocks := clockMonitor{clock: clock, members: make([]core.Broker, 3)}
		for i, report := range c.peers {
			clocks.Reported(&link.Hello{Node: core.NodeID(i + 2)}, report)
		}
		if got := clock.Now() - trueTime; got != c.want || clock.Correction() != c.ahead-c.want {
			t.Errorf("%s: the time is off by %v after a correction of %v, want %v", name,
				time.Duration(got), time.Duration(clock.Correction()), time.Duration(c.want))
		}
	}
}

// Two nodes of three are up and their clocks disagree. Neither has ever seen a majority agree on
// the time.
func TestClocksWithoutAMajority(t *testing.T) {
	members := viewOf("a", "one", "two", "three")
	for name, c := range map[string]struct {
		atStartup   core.View
		ahead, peer int64
		latest      int64 // ahead of trueTime
	}{
		"a clock that went back is corrected":        {members, -month, 0, -1e9},
		"a clock that was fixed ignores a slow peer": {members, 0, -month, month},
		"a clock that jumped ahead is corrected":     {members, month, 0, -1e9},
		"a long outage and a peer that was reset":    {members, 0, -2 * month, -month},
		"a member ignores a slow peer":               {members, 0, -month, 0},
		"a member ignores a fast peer":               {members, 0, month, 0},
		"an empty node ignores a fast peer":          {viewOf(""), 0, month, 0},
		"an empty node's fast clock is corrected":    {viewOf(""), month, 0, month},
	} {
		n := new(routerNet).start(1, "one", c.atStartup)
		clock := n.mail.Clock
		clock.Machine = &testClock{c.ahead}
		n.clocks.latest = trueTime + c.latest
		n.clocks.ceiling = n.clocks.latest + int64(time.Hour)
		n.mail.Members.Publish(members)
		n.syncLinks()
		n.clocks.Reported(&link.Hello{Node: 2}, link.Time{Wall: trueTime + c.peer})
		if clock.Now() != trueTime || clock.Correction() != c.ahead {
			t.Errorf("%s: the time is off by %v after a correction of %v, want the true time", name,
				time.Duration(clock.Now()-trueTime), time.Duration(clock.Correction()))
		}
	}
}

type syncedClock struct{ testClock }

func (*syncedClock) Synced() bool { return true }

func TestSynchronizedClockIgnoresAPeerThatMissedTheOutage(t *testing.T) {
	clock := &core.ClusterClock{Machine: &syncedClock{}, SkewMax: time.Minute}
	c := clockMonitor{clock: clock, members: make([]core.Broker, 3), latest: trueTime - month,
		ceiling: trueTime - month + int64(time.Hour)}
	if c.Reported(&link.Hello{Node: 2}, link.Time{Wall: trueTime - month}); clock.Now() != trueTime {
		t.Errorf("the time is off by %v, want the true time", time.Duration(clock.Now()-trueTime))
	}
}

// After a full restart, two nodes can't tell whose clock is wrong, so both must report the skew.
func TestClockSkewIsReportedWithoutAMajority(t *testing.T) {
	for _, ahead := range []int64{month, -month} {
		clock := &core.ClusterClock{Machine: &testClock{}, SkewMax: time.Minute}
		c := clockMonitor{clock: clock, members: make([]core.Broker, 3)}
		c.Reported(&link.Hello{Node: 2}, link.Time{Wall: trueTime + ahead})
		if clock.Skew() != month || clock.Now() != trueTime {
			t.Errorf("the skew is %v and the time is off by %v, want a month and 0",
				time.Duration(clock.Skew()), time.Duration(clock.Now()-trueTime))
		}
		c.Reported(&link.Hello{Node: 3}, link.Time{Wall: trueTime})
		if clock.Skew() != 0 {
			t.Errorf("the skew is %v although a majority agrees with this node", time.Duration(clock.Skew()))
		}
	}
}

func TestClockStepIsCaughtAtOnce(t *testing.T) {
	machine := &testClock{}
	clock := &core.ClusterClock{Machine: machine, SkewMax: time.Minute}
	c := clockMonitor{clock: clock, log: slog.New(slog.DiscardHandler),
		members: []core.Broker{{ID: 1}, {ID: 2}, {ID: 3}}}
	c.Reported(&link.Hello{Node: 2}, link.Time{Wall: trueTime})
	machine.ahead = -month
	before := clock.Now()
	if c.tick(); before != trueTime || clock.Now() != trueTime {
		t.Errorf("the time is %d before the next comparison and %d after it, want %d", before,
			clock.Now(), trueTime)
	}
	// When a majority of the clocks is changed, the cluster's time follows.
	c.Reported(&link.Hello{Node: 2}, link.Time{Wall: trueTime - month, Agreed: trueTime})
	if clock.Correction() != 0 {
		t.Errorf("the clock is still corrected by %v", time.Duration(clock.Correction()))
	}
}

func TestOnlyPeersConfirmTheTime(t *testing.T) {
	for name, c := range map[string]struct {
		ahead int64
		peer  link.Time
		want  bool
	}{
		"a majority agrees":            {0, link.Time{Wall: trueTime}, true},
		"a peer knows the agreed time": {0, link.Time{Wall: trueTime + month, Agreed: trueTime}, true},
		"a peer corrects this clock":   {month, link.Time{Wall: trueTime}, true},
		"the only peer disagrees":      {0, link.Time{Wall: trueTime + month}, false},
	} {
		clock := &core.ClusterClock{Machine: &testClock{c.ahead}, SkewMax: time.Minute}
		clocks := clockMonitor{clock: clock, members: make([]core.Broker, 3), latest: trueTime, ceiling: trueTime + int64(time.Hour)}
		if clocks.chooseTime(); clock.Confirmed.Load() {
			t.Errorf("%s: the time is confirmed before any peer has reported", name)
		}
		if clocks.Reported(&link.Hello{Node: 2}, c.peer); clock.Confirmed.Load() != c.want {
			t.Errorf("%s: confirmed is %v, want %v", name, !c.want, c.want)
		}
	}
}

func TestALatePingDoesNotSetTheClockBack(t *testing.T) {
	const late = -200e6
	r := clockReading{node: 2}
	if r.update(clockReading{node: 2, wall: late}, 1e9, time.Minute); r.wall != 0 {
		t.Errorf("one late ping moved the peer's clock by %v", time.Duration(r.wall))
	}
	if r.update(clockReading{node: 2, wall: late}, 2e9, time.Minute); r.wall != late {
		t.Error("a clock that has been behind for a second is still ignored")
	}
}
