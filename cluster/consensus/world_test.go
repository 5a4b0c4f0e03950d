package consensus

import (
	"bytes"
	crand "crypto/rand"
	"encoding/gob"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

// The world simulates a Raft group in one goroutine. Its disks lose unsynced writes in a crash, and
// its network drops, delays, duplicates and reorders messages. One step is 10 ms. The seed
// determines the whole run.

const (
	tickSteps   = 10
	networkMax  = 5  // steps that a message takes
	diskMax     = 4  // steps that a write takes
	commandsMax = 20 // steps between two proposals
)

// chance replaces crypto/rand's reader, so that raft's election timeouts also depend on the seed.
type chance struct{ *rand.Rand }

func (c chance) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = byte(c.Uint32())
	}
	return len(b), nil
}

type world struct {
	*rand.Rand
	t      *testing.T
	now    int
	nodes  []*node
	wire   []parcel
	cut    map[[2]core.NodeID]bool
	faults bool // whether the network drops and duplicates messages

	truth     map[core.Index]string // every committed command, by log index
	trees     map[core.Index]string // the metadata snapshot after each index
	positions map[string]core.Index
	acked     core.Index      // the highest index acknowledged to a proposer
	rejected  map[string]bool // commands reported as not stored
	leaders   map[core.Term]core.NodeID
	commands  int
	done      map[Verdict]int
	trace     io.Writer
	hash      interface{ Sum64() uint64 }
}

type parcel struct {
	at       int
	from, to core.NodeID
	starts   [2]uint64 // start counters of both nodes: a restart drops the message
	bytes    []byte
}

type node struct {
	*Group
	world   *world
	id      core.NodeID
	dir     [16]byte
	start   uint64
	copied  bool // it starts on a copy of its data directory
	down    int  // steps until it starts again
	kept    Stored
	writes  []*Write
	written int // when the next write is durable
	stuck   int // the step until which the disk is stalled

	state   []command
	tree    *cluster.Metadata
	asked   map[Token]asking
	verdict Verdict // the result of the latest request
}

type command struct {
	At   core.Index
	Text string
}

// stored is the state machine's snapshot format.
type stored struct {
	Commands []command
	Tree     []byte
}

type asking struct {
	command string // empty for a ReadIndex request
	acked   core.Index
}

// newWorld creates n nodes. The voters argument says how many of them, starting with node 1,
// bootstrap the group.
func newWorld(t *testing.T, seed uint64, n, voters int) *world {
	before := crand.Reader
	t.Cleanup(func() { crand.Reader = before })
	crand.Reader = chance{rand.New(rand.NewPCG(seed, 1))}
	sum := fnv.New64a()
	w := &world{
		t: t, Rand: rand.New(rand.NewPCG(seed, 2)), cut: map[[2]core.NodeID]bool{},
		truth: map[core.Index]string{}, trees: map[core.Index]string{},
		positions: map[string]core.Index{}, rejected: map[string]bool{},
		leaders: map[core.Term]core.NodeID{}, done: map[Verdict]int{}, trace: sum, hash: sum,
	}
	founders := Members{}
	for i := range n {
		if i < voters {
			founders.Voters = append(founders.Voters, core.NodeID(i+1))
		}
		w.nodes = append(w.nodes, &node{world: w, id: core.NodeID(i + 1)})
	}
	for i, n := range w.nodes {
		if i < voters {
			n.kept.Snapshot = Snapshot{Index: 1, Term: 1, Members: founders}
		}
		n.begin()
	}
	return w
}

func (n *node) begin() {
	n.start++
	n.writes, n.state, n.asked = nil, nil, map[Token]asking{}
	stored := n.kept
	stored.Entries = slices.Clone(stored.Entries)
	n.Group = New(Options{Node: n.id, DirectoryID: n.dir, Start: n.start, Storage: n, Links: n,
		Machine: n, Distrusted: n.copied}, stored)
}

// crash stops the node. Synced data survives, as does a random prefix of the pending writes.
func (n *node) crash(steps int) {
	parts := n.world.IntN(8)
	for _, w := range n.writes {
		if parts = n.kept.store(w, parts); parts == 0 {
			break
		}
	}
	n.down, n.Group = steps, nil
}

// store simulates a write that a crash may interrupt. The hard state, the snapshot and each entry
// count as one part each. It persists at most the given number of parts, and returns how many of
// them it did not use.
func (k *Stored) store(w *Write, parts int) int {
	take := func() bool { parts--; return parts >= 0 }
	if !take() {
		return 0
	}
	k.HardState = w.HardState
	if w.Snapshot != nil {
		if !take() {
			return 0
		}
		k.Snapshot, k.Entries = *w.Snapshot, nil
	}
	for _, e := range w.Entries {
		if !take() {
			return 0
		}
		at := int(e.Index - k.Snapshot.Index - 1)
		k.Entries = append(k.Entries[:at:at], e)
	}
	return parts
}

func (n *node) Write(w *Write) {
	if len(n.writes) == 0 {
		n.written = n.world.now + 1 + n.world.IntN(diskMax)
	}
	n.writes = append(n.writes, w)
}

func (n *node) Send(to core.NodeID, b []byte) {
	w := n.world
	if w.faults && w.IntN(50) == 0 {
		return
	}
	for copies := 1; copies > 0; copies-- {
		w.wire = append(w.wire, parcel{w.now + 1 + w.IntN(networkMax), n.id, to,
			[2]uint64{n.start, w.nodes[to-1].start}, b})
		if w.faults && w.IntN(50) == 0 {
			copies++
		}
	}
}

func (n *node) Apply(at core.Index, b []byte) any {
	w, text := n.world, string(b)
	if known, ok := w.truth[at]; ok && known != text {
		w.t.Fatalf("entry %d is %s on node %d and %s on another one", at, text, n.id, known)
	}
	if position, twice := w.positions[text]; twice && position != at {
		w.t.Fatalf("%s was committed as entries %d and %d", text, position, at)
	}
	if w.rejected[text] {
		w.t.Fatalf("%s was refused and is committed as entry %d", text, at)
	}
	w.truth[at], w.positions[text] = text, at
	n.state = append(n.state, command{at, text})
	c, err := cluster.ParseCommand(b)
	if err != nil {
		w.t.Fatal(err)
	}
	_, _ = n.tree.Apply(c)
	n.compare(at)
	fmt.Fprintln(w.trace, w.now, n.id, at, text)
	return text
}

func (n *node) Restore(b []byte) {
	var from stored
	n.tree = cluster.NewMetadata(cluster.Options{})
	if len(b) > 0 {
		if err := gob.NewDecoder(bytes.NewReader(b)).Decode(&from); err != nil {
			n.world.t.Fatal(err)
		}
		if err := n.tree.Restore(from.Tree); err != nil {
			n.world.t.Fatal(err)
		}
	}
	n.state = from.Commands
	for _, c := range n.state {
		if n.world.truth[c.At] != c.Text {
			n.world.t.Fatalf("a snapshot has %q as entry %d, which is %q", c.Text, c.At,
				n.world.truth[c.At])
		}
	}
	n.compare(n.lastApplied())
}

func (n *node) Snapshot() []byte {
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(stored{n.state, n.tree.AppendSnapshot(nil)}); err != nil {
		n.world.t.Fatal(err)
	}
	return b.Bytes()
}

// compare checks that all nodes have the same metadata after applying the entry at the given index.
func (n *node) compare(at core.Index) {
	tree := string(n.tree.AppendSnapshot(nil))
	if known, ok := n.world.trees[at]; ok && known != tree {
		n.world.t.Fatalf("after entry %d node %d has other metadata than another one", at, n.id)
	}
	n.world.trees[at] = tree
}

// command generates a random, unique command.
func (w *world) command() []byte {
	w.commands++
	n := w.commands
	topic := func(n int) core.TopicID { return core.TopicID{14: byte(n >> 8), 15: byte(n)} }
	var c cluster.Command
	switch n % 6 {
	case 0:
		c = &cluster.NodeStart{Node: w.anybody(), DirectoryID: [16]byte{byte(n % 7)},
			Start: uint64(n), Level: core.Level(n)}
	case 1:
		c = &cluster.TopicCreate{Topic: topic(n), Name: fmt.Sprint("t", n), Partitions: 2}
	case 2:
		c = &cluster.TopicAlter{Topic: topic(n - 1), Partitions: uint32(n)}
	case 3:
		c = &cluster.ProducerReserve{Node: 1, Count: uint32(n)}
	case 4:
		c = &cluster.TopicDelete{Topic: topic(n - 9)}
	case 5:
		if n == 5 {
			c = &cluster.FeatureFinalize{Level: core.LevelCluster}
			break
		}
		c = &cluster.PartitionsAssignLeaders{Items: []cluster.LeaderChange{{Leader: w.anybody(),
			Partition: core.PartitionIDFirst + core.PartitionID(w.IntN(n)),
			Epoch:     core.LeaderEpoch(n), Voters: []core.NodeID{1, 2, 3}}}}
	}
	return cluster.AppendCommand(nil, c)
}

func (n *node) Done(token Token, o Outcome) {
	a, known := n.asked[token]
	if !known {
		n.world.t.Fatalf("node %d answers %d, which nobody asked or which was answered", n.id,
			token)
	}
	delete(n.asked, token)
	n.verdict = o.Verdict
	w := n.world
	w.done[o.Verdict]++
	switch {
	case o.Verdict == Rejected:
		if _, there := w.positions[a.command]; there {
			w.t.Fatalf("%s is committed and was refused", a.command)
		}
		w.rejected[a.command] = true
	case o.Verdict == Committed && a.command == "":
		if at := n.lastApplied(); at < a.acked {
			w.t.Fatalf("node %d confirms its state at entry %d, and %d was committed before it was asked",
				n.id, at, a.acked)
		}
	case o.Verdict == Committed:
		if w.truth[o.Index] != a.command || o.Result != any(a.command) {
			w.t.Fatalf("%s is said to be entry %d with result %v, which is %s", a.command, o.Index,
				o.Result, w.truth[o.Index])
		}
		w.acked = max(w.acked, o.Index)
	}
}

func (n *node) lastApplied() core.Index {
	if len(n.state) == 0 {
		return 0
	}
	return n.state[len(n.state)-1].At
}

func (n *node) propose() bool {
	text := string(n.world.command())
	token, err := n.Propose([]byte(text))
	if err == nil {
		n.asked[token] = asking{command: text}
	}
	return err == nil
}

func (n *node) confirm() {
	if token, err := n.ReadIndex(); err == nil {
		n.asked[token] = asking{acked: n.world.acked}
	}
}

// step advances the simulation by 10 ms.
func (w *world) step() {
	w.now++
	wire := w.wire
	w.wire = nil
	for _, p := range wire {
		to := w.nodes[p.to-1]
		switch {
		case p.starts != [2]uint64{w.nodes[p.from-1].start, to.start} || to.Group == nil ||
			w.cut[[2]core.NodeID{p.from, p.to}]:
		case p.at > w.now:
			w.wire = append(w.wire, p)
		default:
			if err := to.Step(p.from, p.bytes); err != nil {
				w.t.Fatalf("node %d: %v", p.to, err)
			}
		}
	}
	for _, n := range w.nodes {
		if n.Group == nil {
			if n.down--; n.down == 0 {
				n.begin()
			}
			continue
		}
		if len(n.writes) > 0 && max(n.written, n.stuck) <= w.now {
			done := n.writes[0]
			n.writes = n.writes[1:]
			n.kept.store(done, 1<<30)
			n.written = w.now + 1 + w.IntN(diskMax)
			n.Written(done)
		}
		if (w.now+int(n.id))%tickSteps == 0 {
			n.Tick()
		}
		n.Flush()
		if s := n.Status(); s.Leader == n.id {
			if other, ok := w.leaders[s.Term]; ok && other != n.id {
				w.t.Fatalf("nodes %d and %d lead in term %d", other, n.id, s.Term)
			}
			w.leaders[s.Term] = n.id
		}
	}
}

// until advances the simulation until the condition is true, or fails the test after too many
// steps.
func (w *world) until(steps int, what string, holds func() bool) {
	w.t.Helper()
	for range steps {
		if holds() {
			return
		}
		w.step()
	}
	for _, n := range w.nodes {
		if n.Group != nil {
			w.t.Logf("node %d: %+v, members %+v", n.id, n.Status(), n.Members())
		}
	}
	w.t.Fatalf("not within %d steps: %s", steps, what)
}

// leader returns the leader once it has applied all entries of earlier terms, or nil.
func (w *world) leader() *node {
	for _, n := range w.nodes {
		if n.Group != nil && n.Status().Ready {
			return n
		}
	}
	return nil
}

// same reports whether every node has applied all commands.
func (w *world) same() bool {
	for _, n := range w.nodes {
		if n.Group == nil || len(n.state) != len(w.truth) {
			return false
		}
	}
	return true
}

// members reconfigures the group to have the given voters. All other nodes become learners.
func (w *world) members(voters ...core.NodeID) {
	w.t.Helper()
	w.until(2000, fmt.Sprint("voters ", voters), func() bool {
		l := w.leader()
		if l == nil {
			return false
		}
		m := l.Members()
		if slices.Equal(m.Voters, voters) && !m.Changing() &&
			len(m.Learners) == len(w.nodes)-len(voters) {
			return true
		}
		_ = l.ChangeMembers(voters, w.others(voters))
		return false
	})
}

func (w *world) others(voters []core.NodeID) (learners []core.NodeID) {
	for _, n := range w.nodes {
		if !slices.Contains(voters, n.id) {
			learners = append(learners, n.id)
		}
	}
	return learners
}
