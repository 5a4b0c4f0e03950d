package replica

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/pulsemq/pulsemq/core"
)

// explorer is a model checker that visits each reachable state within the bounds once.
type explorer struct {
	*bounds
	seed   maphash.Seed
	seen   map[uint64]struct{}
	path   []step
	states int
	limit  int
}

func (x *explorer) visit(w *world) error {
	if w.fault != sound {
		return fmt.Errorf("%s: %v", faultNames[w.fault], w)
	}
	if x.states++; x.states > x.limit {
		return fmt.Errorf("more than %d worlds", x.limit)
	}
	type follower struct {
		step step
		w    world
	}
	var next []follower
	if err := x.each(w, func(s step, n *world) {
		if x.isNew(n) {
			next = append(next, follower{s, *n})
		}
	}); err != nil {
		return err
	}
	for i := range next {
		x.path = append(x.path, next[i].step)
		if err := x.visit(&next[i].w); err != nil {
			return err
		}
		x.path = x.path[:len(x.path)-1]
	}
	return nil
}

func (x *explorer) isNew(w *world) bool {
	// Hashing the raw bytes is five times as fast as hashing the fields. At worst, struct padding
	// causes a state to be visited twice.
	hash := maphash.Bytes(x.seed, unsafe.Slice((*byte)(unsafe.Pointer(w)), unsafe.Sizeof(*w)))
	_, seen := x.seen[hash]
	x.seen[hash] = struct{}{}
	return !seen
}

// each calls steps, and turns a panic from a violated invariant into an error.
func (x *explorer) each(w *world, visit func(step, *world)) (err error) {
	defer func() {
		if broken := recover(); broken != nil {
			err = fmt.Errorf("%v: %v", broken, w)
		}
	}()
	x.steps(w, visit)
	return nil
}

// begin returns the initial state, after running the steps in bounds.after.
func (x *explorer) begin() (*world, error) {
	w := x.start()
	for _, wanted := range x.after {
		var then *world
		if err := x.each(w, func(s step, n *world) {
			if s == wanted {
				then = new(*n)
			}
		}); err != nil {
			return nil, err
		}
		if then == nil {
			return nil, fmt.Errorf("%+v cannot happen: %v", wanted, w)
		}
		w, x.path = then, append(x.path, wanted)
	}
	return w, nil
}

func (x *explorer) trace() string {
	var b strings.Builder
	for _, s := range x.path {
		fmt.Fprintf(&b, "\n  %+v", s)
	}
	return b.String()
}

var (
	three      = [][]core.NodeID{{1, 2, 3}}
	twoSets    = [][]core.NodeID{{1, 2, 3}, {1, 2, 4}}
	threeToOne = [][]core.NodeID{{1, 2, 3}, {4}}
	oneThree   = [][]core.NodeID{{1}, {1, 2, 3}}
)

// opened returns the steps in which a leader opens an epoch with one other replica's promise.
func opened(epoch core.Term, leader, with core.NodeID) []step {
	return []step{
		{kind: "appoint", node: leader, epoch: epoch},
		{kind: "begin", node: leader, epoch: epoch},
		{kind: "fence", node: with, epoch: epoch},
		{kind: "hear", node: leader, other: with},
	}
}

// ownTail is a sequence of steps in which node 1 writes a record that no other node has, and then
// resigns from epoch 1 in order to discard it.
var ownTail = append(opened(1, 1, 2),
	step{kind: "take", node: 2, epoch: 1, n: 1},
	step{kind: "write", node: 1, n: 1},
	step{kind: "sync", node: 1},
	step{kind: "resign", node: 1, n: 2})

// The replication invariants hold in every state that a small cluster can reach.
func TestEveryState(t *testing.T) {
	for _, b := range []struct {
		name string
		bounds
	}{
		{"copies", bounds{nodes: 3, epochs: 2, records: 1, length: 3, copies: true, sets: three,
			leaders: []core.NodeID{1, 2}}},
		{"reads", bounds{nodes: 3, epochs: 2, length: 2, reads: true, sets: three,
			leaders: []core.NodeID{1, 2}}},
		{"news", bounds{nodes: 3, epochs: 2, records: 1, length: 3, news: true, sets: three,
			leaders: []core.NodeID{1, 2}, after: opened(1, 1, 2)}},
		{"crashes", bounds{nodes: 3, epochs: 2, length: 2, crashes: 1, sets: three,
			leaders: []core.NodeID{1, 2}}},
		{"set change", bounds{nodes: 4, epochs: 2, length: 2, sets: twoSets,
			leaders: []core.NodeID{3, 4}, leaves: true}},
		// Two leaders each wrote entries that no majority has. When the first one leads again, its
		// old entries may reach a majority and still be overwritten by the second leader's entries.
		{"two tails", bounds{nodes: 3, epochs: 4, length: 3, sets: three,
			leaders: []core.NodeID{1, 3}, after: slices.Concat(opened(1, 1, 2), opened(2, 3, 2))}},
		{"to one", bounds{nodes: 4, epochs: 2, length: 2, sets: threeToOne,
			leaders: []core.NodeID{3, 4}, leaves: true}},
		{"to solo", bounds{nodes: 3, epochs: 3, length: 2, crashes: 1,
			sets: [][]core.NodeID{{1, 2, 3}, {1}}, leaders: []core.NodeID{1, 2},
			after: append(opened(1, 2, 3),
				step{kind: "take", node: 3, epoch: 1, n: 1},
				step{kind: "appoint", node: 1, epoch: 2, set: 1},
				step{kind: "begin", node: 1, epoch: 2})}},
		// A node promises an epoch and stores an entry from it. A crash loses the promise but not
		// the entry. The leader of the preceding epoch, which is still starting up, must not
		// mistake that entry for one from an earlier epoch.
		{"lost promise", bounds{nodes: 4, epochs: 3, length: 2, crashes: 1, sets: twoSets,
			leaders: []core.NodeID{3, 4}, after: slices.Concat([]step{
				{kind: "appoint", node: 4, epoch: 1, set: 1}, {kind: "begin", node: 4, epoch: 1},
				{kind: "fence", node: 1, epoch: 1},
			}, opened(2, 3, 1), []step{
				{kind: "take", node: 1, epoch: 2, n: 1},
				{kind: "take and crash", node: 2, epoch: 2, n: 1},
			})}},
		{"lossy", bounds{nodes: 3, epochs: 2, length: 2, crashes: 1, lossy: true, sets: three,
			leaders: []core.NodeID{1, 2}}},
		{"damage", bounds{nodes: 3, epochs: 3, length: 3, crashes: 1, corrupt: true, sets: three,
			leaders: []core.NodeID{1}, after: opened(1, 1, 2)}},
		{"own tail", bounds{nodes: 3, epochs: 3, records: 1, length: 4, full: true, unaware: true,
			sets: three, leaders: []core.NodeID{1, 3}, after: ownTail}},
		// Node 1 resigned in order to discard a record, but another leader has since committed that
		// record.
		{"own tail, taken over", bounds{nodes: 3, epochs: 4, records: 1, length: 5, full: true,
			unaware: true, sets: three, leaders: []core.NodeID{1, 3},
			after: slices.Concat(ownTail, []step{{kind: "take", node: 3, epoch: 1, n: 1},
				{kind: "take", node: 3, epoch: 1, n: 2}}, opened(2, 3, 1), []step{
				{kind: "sync", node: 3}, {kind: "take", node: 1, epoch: 2, n: 3}})}},
		{"slow disks", bounds{nodes: 3, epochs: 2, length: 2, crashes: 1, slow: true, sets: three,
			leaders: []core.NodeID{1, 2}}},
		{"wiped", bounds{nodes: 4, epochs: 2, length: 2, wipes: 1, sets: twoSets,
			leaders: []core.NodeID{4}}},
		{"solo", bounds{nodes: 3, epochs: 3, length: 3, crashes: 1, solo: true, sets: oneThree,
			leaders: []core.NodeID{1, 2}, after: []step{{kind: "appoint", node: 1, epoch: 1},
				{kind: "begin", node: 1, epoch: 1}, {kind: "sync", node: 1},
				{kind: "active", epoch: 1}}}},
		{"records", bounds{nodes: 3, epochs: 2, records: 1, length: 3, sets: three,
			leaders: []core.NodeID{1, 2}}},
		{"epochs", bounds{nodes: 3, epochs: 3, length: 3, sets: three,
			leaders: []core.NodeID{1, 2}}},
	} {
		t.Run(b.name, func(t *testing.T) {
			if testing.Short() && b.name != "crashes" {
				t.Skip("make test-long runs it")
			}
			x := &explorer{bounds: &b.bounds, seed: maphash.MakeSeed(), seen: map[uint64]struct{}{},
				limit: 150_000}
			w, err := x.begin()
			if err == nil {
				err = x.visit(w)
			}
			if err != nil {
				t.Fatalf("%v, after:%s", err, x.trace())
			}
			t.Logf("%d worlds", x.states)
		})
	}
}
