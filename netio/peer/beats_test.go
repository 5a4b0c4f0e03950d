package peer

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

func (w *routerNet) stop(address string) {
	w.nodes = slices.DeleteFunc(w.nodes, func(n *routerNode) bool { return n == w.at[address] })
	delete(w.at, address)
}

func (w *routerNet) publish(view core.View) {
	for _, n := range w.nodes {
		n.mail.Members.Publish(view)
	}
}

// withReplacedNode returns three nodes. The third has connected before it became a member, like any node
// that replaces a lost data directory.
func withReplacedNode(timeout time.Duration) *routerNet {
	w := &routerNet{timing: core.FailureTiming{Timeout: core.FailureTimeoutDefault}}
	full, vacant := viewOf("1", "a", "b", "c"), viewOf("1", "a", "b", "c")
	vacant.brokers[2].Vacant, vacant.brokers[2].DirectoryID = true, [16]byte{0xff}
	for i, address := range []string{"a", "b", "c"} {
		w.start(core.NodeID(i+1), address, full)
	}
	w.pass(600)
	w.stop("c")
	w.publish(vacant)
	w.pass(30)
	w.timing.Timeout = timeout
	w.start(3, "c", vacant)
	w.pass(100)
	w.publish(full)
	w.pass(20)
	return w
}

func TestReplacedNodeWitnessesAFailure(t *testing.T) {
	w := withReplacedNode(core.FailureTimeoutDefault)
	w.stop("b")
	w.pass(6)
	if got := w.at["a"].mail.Members.Failures.Verdict(); !slices.Equal(got.Failed, []core.NodeID{2}) {
		t.Errorf("the verdict is %+v, want node 2 to have failed", *got)
	}
}

func TestReplacedNodeWithoutBeatsIsNotSilent(t *testing.T) {
	w := withReplacedNode(core.FailureTimeoutMax)
	for range 100 {
		w.pass(1)
		if got := w.at["a"].mail.Members.Failures.Verdict(); len(got.Silent) > 0 {
			t.Fatalf("the verdict is %+v, although all nodes are running", *got)
		}
	}
	if got := w.at["a"].mail.Members.Failures.FalseAlarms.Load(); got > 0 {
		t.Errorf("got %d false alarms, want none", got)
	}
	if got := time.Duration(w.at["a"].mail.Members.Failures.Timeout.Load()); got != core.FailureTimeoutMax {
		t.Errorf("node 1 reports a timeout of %v, want the 1.5s that it allows node 3", got)
	}
}
