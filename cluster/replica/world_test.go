package replica

import (
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// A world models the replicas of one partition, so that the explorer can try every order of events.
//
// Messages are not modeled. Any entry that an epoch's leader wrote may reach any node at any later
// time, repeatedly or never, so the leader's log is kept even after it crashes. The metadata is a
// list of commands, and a node may act on any that it has not moved past, however stale. An entry
// counts as committed and acknowledged as soon as it could be, which is the strictest assumption.

const (
	nodesMax  = 4
	logMax    = 5
	epochsMax = 6 // including epoch 0
)

// entry is a log entry packed into a byte. It holds an epoch, a record number, and a bit that flips
// when the same epoch writes the same index again. Record 0 is the entry that opens an epoch.
type entry uint8

func makeEntry(epoch core.Term, mark, record uint8) entry {
	return entry(uint8(epoch)<<4 | mark<<3 | record)
}
func (e entry) term() core.Term { return core.Term(e >> 4) }
func (e entry) record() uint8   { return uint8(e & 7) }

// smallLog is a log of a few entries.
type smallLog struct {
	entries      [logMax]entry
	end, durable uint8
}

func (l *smallLog) Last() Position { return l.position(core.Index(l.end)) }

func (l *smallLog) position(at core.Index) Position { return Position{l.TermAt(at), at} }

func (l *smallLog) TermAt(at core.Index) core.Term {
	if at == 0 || at > core.Index(l.end) {
		return 0
	}
	return l.entries[at-1].term()
}

func (l *smallLog) DurableIndex() core.Index { return core.Index(l.durable) }

func (l *smallLog) cut(end uint8) {
	clear(l.entries[end:])
	l.end, l.durable = end, min(l.durable, end)
}

func (l *smallLog) add(e entry) {
	l.entries[l.end] = e
	l.end++
}

type worldNode struct {
	State
	log       smallLog
	responses [nodesMax]Response // promise responses in flight to this node
	gone      bool               // its disk was wiped, and it has not rejoined yet
	own       OwnEntries         // kept in memory only
}

type worldEpoch struct {
	LeaderAssignment
	asked    bool // the leader has started requesting promises
	reported bool
}

type world struct {
	nodes [nodesMax]worldNode
	epoch core.Term // the latest assigned epoch
	meta  [epochsMax]worldEpoch
	base  Voters
	sent  [epochsMax]smallLog // the log of each epoch's leader

	committed      smallLog
	committedEpoch core.Term
	committers     [epochsMax]core.NodeID
	crashes, wipes uint8

	// The leadership confirmation in progress, if any.
	reader        core.NodeID
	readEpoch     core.Term
	readCommitted uint8

	fault fault
}

type fault uint8

const (
	sound fault = iota
	faultLeaderLacks
	faultTwoContents
	faultRecordTwice
	faultTwoCommitters
	faultFollowerCommits
	faultOldRead
)

var faultNames = [...]string{
	"", "a new leader lacks what is committed", "a committed index has two contents",
	"a record that was sent again is stored twice",
	"two nodes commit in one epoch", "a follower takes something else for committed",
	"a confirmed end is not the newest",
}

// bounds limits the states that the explorer visits.
type bounds struct {
	nodes   int
	epochs  core.Term
	records uint8
	length  uint8
	crashes uint8
	wipes   uint8
	sets    [][]core.NodeID // the voter sets that may be assigned
	leaders []core.NodeID   // the nodes that may lead; nil means any voter
	solo    bool            // begins with a sole voter
	slow    bool            // followers write first and sync later
	lossy   bool            // a crash may lose acked entries, on one replica at a time
	leaves  bool            // removed replicas delete their logs
	copies  bool            // whole logs are copied, and may be installed late
	corrupt bool            // a leader may be unable to read any entry
	full    bool            // a leader may resign to discard any uncommitted entry of its own
	unaware bool            // followers never learn the commit index
	reads   bool
	news    bool   // leaders announce their log positions without sending entries
	after   []step // steps to run before the exploration starts
}

func voters(nodes ...core.NodeID) (v Voters) {
	copy(v[:], nodes)
	return v
}

func (b *bounds) start() *world {
	w := &world{base: voters(1, 2, 3)}
	for i := range b.nodes {
		w.nodes[i].Node = core.NodeID(i + 1)
	}
	if b.solo {
		w.base = voters(1)
	}
	b.settle(w)
	return w
}

// append writes an entry as the leader of the node's promised epoch.
func (b *bounds) append(w *world, n *worldNode, record uint8) bool {
	if n.log.end >= b.length {
		return false
	}
	sent, mark := &w.sent[n.Promise.Epoch], uint8(0)
	if sent.end > n.log.end && sent.entries[n.log.end].term() == n.Promise.Epoch {
		mark = ^uint8(sent.entries[n.log.end]) >> 3 & 1
	}
	n.log.add(makeEntry(n.Promise.Epoch, mark, record))
	*sent = n.log
	return true
}

// open makes the node leader once it has enough promises.
func (b *bounds) open(w *world, n *worldNode) bool {
	if !n.MayOpen() {
		return true
	}
	if n.Promise.Epoch > w.committedEpoch && !holdsAll(&n.log, &w.committed) {
		w.fault = faultLeaderLacks
	}
	n.Open(core.Index(n.log.end) + 1)
	if b.full {
		n.own = n.ExtendOwn(n.own, n.log.Last(), !n.majority(isBase, hasPromised))
	}
	n.responses = [nodesMax]Response{}
	return b.append(w, n, 0)
}

func holdsAll(l, committed *smallLog) bool {
	return l.end >= committed.end && l.entries[:committed.end][0:committed.end] != nil &&
		equal(l, committed, committed.end)
}

func equal(a, b *smallLog, n uint8) bool {
	for i := range n {
		if a.entries[i] != b.entries[i] {
			return false
		}
	}
	return true
}

// settle advances the commit indexes as far as possible and checks the invariants.
func (b *bounds) settle(w *world) {
	if w.reader != 0 {
		if n := &w.nodes[w.reader-1]; !n.IsLeader() || n.Promise.Epoch != w.readEpoch {
			w.forgetRead()
		}
	}
	for i := range b.nodes {
		n := &w.nodes[i]
		if epoch, due := n.ShouldActivate(&n.log); due {
			w.meta[epoch].reported = true
		}
		n.AdvanceCommit(&n.log)
		if !n.IsLeader() || n.epochStart == 0 || n.commit < n.epochStart {
			continue
		}
		epoch, end := n.Promise.Epoch, uint8(n.commit)
		if !equal(&n.log, &w.committed, min(end, w.committed.end)) {
			w.fault = faultTwoContents
		}
		if end > w.committed.end {
			w.committed = n.log
			w.committed.cut(end)
			w.committed.durable = 0
			w.committedEpoch = max(w.committedEpoch, epoch)
			seen := uint8(0)
			for _, e := range w.committed.entries[:end] {
				if bit := uint8(1) << e.record(); e.record() != 0 && seen&bit != 0 {
					w.fault = faultRecordTwice
				} else {
					seen |= bit
				}
			}
		}
		if other := w.committers[epoch]; other != 0 && other != n.Node {
			w.fault = faultTwoCommitters
		}
		w.committers[epoch] = n.Node
		if b.unaware {
			continue
		}
		for j := range b.nodes {
			if f := &w.nodes[j]; j != i && !f.gone && f.Commit(epoch, n.Node, n.commit) &&
				!equal(&f.log, &w.committed, min(uint8(f.commit), f.log.end)) {
				w.fault = faultFollowerCommits
			}
		}
	}
}

// forgetPast clears the epochs that no node can act on anymore, so that states which differ only in
// those epochs compare equal.
func (b *bounds) forgetPast(w *world) {
	lowest := b.epochs
	for i := range b.nodes {
		lowest = min(lowest, w.nodes[i].Promise.Epoch)
	}
	for epoch := range lowest {
		w.sent[epoch] = smallLog{}
		if epoch > 0 {
			w.meta[epoch] = worldEpoch{}
		}
	}
}

func (w *world) forgetRead() {
	w.reader, w.readEpoch, w.readCommitted = 0, 0, 0
}

// acknowledge delivers a follower's ack to the leader of its epoch.
func (w *world) acknowledge(f *worldNode) {
	epoch, index := f.Ack(&f.log)
	if leader := w.meta[epoch].Leader; leader != 0 && index > 0 && leader != f.Node {
		w.nodes[leader-1].Acked(f.Node, epoch, index)
	}
}

func (w *world) String() string {
	text := func(l *smallLog) string {
		var words []string
		for _, e := range l.entries[:l.end] {
			words = append(words, fmt.Sprintf("%d%c", e.term(), "-abcdefg"[e.record()]))
		}
		return strings.Join(words, " ")
	}
	var b strings.Builder
	fmt.Fprintf(&b, "committed [%s]", text(&w.committed))
	for i := range w.nodes {
		if n := &w.nodes[i]; n.Node != 0 {
			fmt.Fprintf(&b, "; %d: [%s] promised %d%s", n.Node, text(&n.log), n.Promise.Epoch,
				[...]string{"", " opens", " leads"}[n.role])
		}
	}
	return b.String()
}
