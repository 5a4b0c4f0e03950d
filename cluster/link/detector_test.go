package link

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// watcher is the detector of node 1, with the beats of its peers.
type watcher struct {
	*Detector
	now         int64
	beats       map[core.NodeID]*Beat // sent on every tick
	falseAlarms int
}

func newWatcher(others ...core.NodeID) *watcher {
	timing := core.FailureTiming{Timeout: core.FailureTimeoutDefault}
	w := &watcher{Detector: NewDetector(1, timing, new(Activity)), now: 1e9, beats: map[core.NodeID]*Beat{}}
	w.OnFalseAlarm = func(core.NodeID, time.Duration, time.Duration) { w.falseAlarms++ }
	w.SetMembers(others)
	for _, node := range others {
		w.beats[node] = &Beat{Timeout: timing.Timeout}
	}
	w.pass(time.Second)
	return w
}

// pass runs ticks, during which the quiet nodes send nothing.
func (w *watcher) pass(d time.Duration, quiet ...core.NodeID) {
	for end := w.now + int64(d); w.now < end; {
		w.now += int64(w.timing.BeatInterval())
		for node, beat := range w.beats {
			if !slices.Contains(quiet, node) {
				w.Receive(node, beat, w.now)
			}
		}
		w.Tick(w.now)
	}
}

func (w *watcher) expect(t *testing.T, want Verdict) {
	t.Helper()
	if got := w.Verdict(); !slices.Equal(got.Silent, want.Silent) || !slices.Equal(got.Failed, want.Failed) ||
		!slices.Equal(got.Lost, want.Lost) {
		t.Errorf("the verdict is %+v, want %+v", *got, want)
	}
}

func ids(nodes ...core.NodeID) []core.NodeID { return nodes }

func TestNodeFailsOnlyIfAMajorityFindsItSilent(t *testing.T) {
	w := newWatcher(2, 3, 4, 5)
	w.pass(250*time.Millisecond, 2)
	w.expect(t, Verdict{})
	w.beats[3].Silent = ids(2)
	w.pass(50*time.Millisecond, 2)
	w.expect(t, Verdict{Silent: ids(2)})
	w.beats[4].Silent = ids(2)
	w.pass(50*time.Millisecond, 2)
	w.expect(t, Verdict{Silent: ids(2), Failed: ids(2)})
	w.pass(300*time.Millisecond, 2, 4) // a silent node is no witness
	w.expect(t, Verdict{Silent: ids(2, 4)})
}

func TestNodeIsCutOffIfAMajorityLosesItInEitherDirection(t *testing.T) {
	w := newWatcher(2, 3)
	w.beats[3].Silent = ids(1)
	w.pass(time.Second)
	w.expect(t, Verdict{})
	w.pass(300*time.Millisecond, 2)
	w.expect(t, Verdict{Silent: ids(2), Lost: ids(2, 3)})

	pair := newWatcher(2) // the other node can't replace this one
	pair.pass(time.Second, 2)
	pair.expect(t, Verdict{Silent: ids(2)})
}

func TestAnyInputIsASignOfLife(t *testing.T) {
	w := newWatcher(2, 3)
	for range 20 {
		w.activity.of(2).Store(true)
		w.pass(100*time.Millisecond, 2)
	}
	w.expect(t, Verdict{})
}

func TestOwnStallIsNoSilenceOfOthers(t *testing.T) {
	w := newWatcher(2, 3)
	w.now += 1e9
	w.pass(time.Second, 2, 3)
	w.expect(t, Verdict{})
	w.pass(400*time.Millisecond, 2, 3)
	w.expect(t, Verdict{Silent: ids(2, 3), Lost: ids(2, 3)})
}

func TestLateTicksDoNotStopAShortTimeout(t *testing.T) {
	w := newWatcher(2, 3)
	w.timing.Timeout, w.beats[2].Timeout = core.FailureTimeoutMin, core.FailureTimeoutMin
	w.pass(time.Second)
	for range 4 {
		w.now += 40e6
		w.pass(time.Millisecond, 2)
	}
	w.expect(t, Verdict{Silent: ids(2)})
}

func TestTimeoutCoversThePeersSettingAndDistance(t *testing.T) {
	w := newWatcher(2, 3)
	w.Receive(2, &Beat{Timeout: 500 * time.Millisecond, Echo: w.now - 80e6}, w.now)
	if got := w.LongestTimeout(w.now); got != 660*time.Millisecond {
		t.Errorf("the timeout is %v, want the peer's 500ms and two round trips of 80ms", got)
	}
}

func TestPatience(t *testing.T) {
	w := newWatcher(2, 3)
	check := func(after string, timeout time.Duration, falseAlarms, unsteady int) {
		t.Helper()
		count, first := w.Unsteady(w.now)
		if want := core.NodeID(2 * unsteady); first != want { // only node 2 pauses
			t.Errorf("after %s, the first unsteady node is %d, want %d", after, first, want)
		}
		if got := w.LongestTimeout(w.now); got != timeout || w.falseAlarms != falseAlarms || count != unsteady {
			t.Errorf("after %s, the timeout is %v with %d false alarms and %d unsteady nodes, want %v, %d and %d",
				after, got, w.falseAlarms, count, timeout, falseAlarms, unsteady)
		}
	}
	pause := func(d time.Duration) {
		w.pass(d, 2)
		w.pass(time.Second)
	}
	pause(4 * time.Second)
	check("a long outage", core.FailureTimeoutDefault, 0, 0)
	w.pass(time.Second, 2)
	w.Connected(2)
	w.pass(time.Second)
	check("a quick restart", core.FailureTimeoutDefault, 0, 0)
	pause(400 * time.Millisecond)
	check("one pause", 850*time.Millisecond, 1, 0)
	w.pass(calmAfterGap)
	check("a calm minute", core.FailureTimeoutDefault, 1, 0)
	pause(time.Second)
	w.pass(calmAfterRepeats - time.Minute)
	check("a second pause", core.FailureTimeoutMax, 2, 1)
	w.pass(time.Minute)
	check("ten calm minutes", core.FailureTimeoutDefault, 2, 0)
}

func TestShortPausesDoNotProlongTheTimeoutOfALongOne(t *testing.T) {
	w := newWatcher(2, 3)
	w.pass(time.Second, 2)
	for range 6 {
		w.pass(20 * time.Second)
		if got := w.LongestTimeout(w.now); got < 450*time.Millisecond {
			t.Errorf("the timeout is %v, want at least twice the recent pause of 225ms", got)
		}
		w.pass(200*time.Millisecond, 2)
	}
	if got := w.LongestTimeout(w.now); got != 450*time.Millisecond {
		t.Errorf("the timeout is %v two minutes after the long pause, want twice the recent pauses of 225ms", got)
	}
}
