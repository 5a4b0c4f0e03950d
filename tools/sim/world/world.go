// Package world simulates what brokers run on: clocks, disks, the network and the bucket. It runs the
// real broker code as events on one goroutine, so a seed determines a run.
package world

import (
	crand "crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/shard/port"
)

// World is the simulated hardware of one run, and the brokers that run on it.
type World struct {
	Seed   uint64
	Random *rand.Rand
	Plan   Plan
	Clock  *clock
	events *eventQueue // a clone shares these with its original
	Trace  *trace
	Counts Counts
	Failed error
	hooks

	Nodes     []*Node
	Strangers []*Node // nodes that do not belong to this cluster
	Clustered bool
	Size      int // nodes that bootstrap the cluster
	Network   network
	Messages  *messages // nil if messages between shards are reliable
	Bucket    *bucket   // nil without tiered storage
	wires     int64
	addresses int               // number of extra addresses assigned
	Views     map[uint64]string // metadata by epoch
	Epoch     uint64            // the newest epoch in views

	FaultsOn, Healed bool
	Idle             bool // no client has a batch in flight
	ClientsLockedOut bool // no client can connect
	rules            []*mem.Fault
	// StalledUntil is when the delayed disk operations that healing has found will have ended.
	StalledUntil int64
	// ClockSlack is how much the checks of a time must allow for the nodes' clocks.
	ClockSlack int64
	// Losses counts the times that a disk may have lost what was written and not synced.
	Losses int
	// SuspectTimeout is cluster.suspect-timeout in nanoseconds. If it is 0, each startup picks one.
	SuspectTimeout int64
	// FailureTimeouts are the values of cluster.failure-timeout, from which each startup picks one. If there
	// are none, the default applies.
	FailureTimeouts []time.Duration
	// Incident counts the processes that have ended abruptly.
	Incident int
	// AbandonedAt is when the last forced recovery ended, or math.MaxInt64 during one.
	AbandonedAt int64
}

// hooks let workloads configure and watch the nodes.
type hooks struct {
	OnStart []func(*Node, *loop.StepOptions) // before each process
	OnShard []func(*port.Options)
	OnTurn  []func(*Node)
	OnLog   []func(*Node, slog.Record)
	OnExit  []func(Exit)
	OnJob   func(core.Job) // before a worker runs it
	OnView  func()         // the metadata has a new epoch
}

// Exit is the way in which a process has ended.
type Exit int

const (
	ExitClean     Exit = iota
	ExitCrash          // written data survives
	ExitPowerLoss      // only synced data survives
)

func (w *World) Exited(how Exit) {
	for _, hook := range w.OnExit {
		hook(how)
	}
	if how != ExitClean {
		w.Incident++
	}
}

// New returns a world whose nodes have not started. More than one node makes a cluster.
func New(seed uint64, nodes int) *World {
	w := &World{Seed: seed, Random: rand.New(rand.NewPCG(seed, 0x73696d)), Clock: newClock(),
		events: &eventQueue{}, Trace: &trace{}, Views: map[uint64]string{}, ClockSlack: clockSlack}
	w.Plan = newPlan(w.Random)
	if nodes > 1 {
		w.planCluster(nodes)
		return w
	}
	w.Nodes = []*Node{{World: w, ID: 1, Files: mem.New()}}
	w.Losses = 2 // one node has no quorum to make up for a missing fsync
	return w
}

// Clone returns a second world with its own network, on copies of all disks.
func (w *World) Clone() *World {
	twin := &World{Seed: w.Seed, Random: w.Random, Plan: w.Plan, Clock: w.Clock, events: w.events,
		Trace: w.Trace, Clustered: w.Clustered, Size: w.Size, Bucket: w.Bucket, Healed: true, FailureTimeouts: w.FailureTimeouts,
		Views: map[uint64]string{}, hooks: hooks{OnStart: w.OnStart, OnShard: w.OnShard}}
	twin.Network = network{World: twin, cuts: map[[2]*Node]int{}, DelayMax: w.Network.DelayMax}
	for _, n := range w.Nodes {
		c := &Node{World: twin, ID: n.ID, Files: n.Files.Kill(w.Random.Uint64())}
		c.Shards, c.Skew, c.Leaves = n.Shards, n.Skew, n.Leaves
		twin.Nodes = append(twin.Nodes, c)
	}
	return twin
}

// Destroy ends all nodes and all pending events. Requests that are on their way to the bucket still
// arrive.
func (w *World) Destroy() {
	w.Note("destroyed")
	w.AbandonProcesses()
	w.Nodes, w.Strangers, w.events.heap, w.Views, w.Epoch = nil, nil, nil, map[uint64]string{}, 0
	w.Heal()
	for _, c := range w.Bucket.Pending {
		w.Bucket.applyAfter(w.Between(0, LateMax), c)
	}
}

// Every calls do periodically until it returns false.
func (w *World) Every(pace int64, do func() (again bool)) {
	var step func()
	step = func() {
		if do() {
			w.After(w.Between(pace/2, pace), step)
		}
	}
	w.After(w.Between(0, pace), step)
}

// Sleep runs events for a while.
func (w *World) Sleep(duration int64) { w.Until(w.Clock.Elapsed+duration, nil) }

func (w *World) After(wait int64, do func()) { w.events.add(w.Clock.Elapsed+wait, nil, do) }
func (w *World) Between(least, most int64) int64 {
	return least + w.Random.Int64N(max(1, most-least))
}

func (w *World) Note(what string, args ...int64) { w.Trace.note(w.Clock.Elapsed, what, args...) }

// Fail ends the run with a failure. Only the first failure is kept.
func (w *World) Fail(format string, args ...any) {
	if w.Failed == nil {
		w.Failed = fmt.Errorf(format, args...)
		w.Note("FAILED")
	}
}

// Source is a stream of random bytes.
func (w *World) Source() io.Reader {
	return &source{rand.New(rand.NewPCG(w.Random.Uint64(), 0x69647321))}
}

type source struct{ random *rand.Rand }

func (s *source) Read(p []byte) (int, error) {
	for i := 0; i < len(p); i += 8 {
		var eight [8]byte
		binary.LittleEndian.PutUint64(eight[:], s.random.Uint64())
		copy(p[i:], eight[:])
	}
	return len(p), nil
}

// eventsMax bounds a run, so that a livelock becomes a failure.
const eventsMax = 20_000_000

// Until runs events until time at, or until enough returns true.
func (w *World) Until(at int64, enough func() bool) bool {
	for w.Failed == nil {
		if enough != nil && enough() {
			return true
		}
		if len(w.events.heap) == 0 || w.events.heap[0].at > at {
			w.Clock.Elapsed = at
			return false
		}
		if w.Counts[countEvents]++; w.Counts[countEvents] > eventsMax {
			w.Fail("the run goes on and on")
			return false
		}
		e := w.events.next()
		w.Clock.Elapsed = max(w.Clock.Elapsed, e.at)
		if e.of != nil && e.of.PausedUntil > w.Clock.Elapsed {
			e.of.at(e.of.PausedUntil+w.Between(0, 1e6), e.do) // its threads wake in any order
			continue
		}
		e.do()
	}
	return false
}

// AbandonProcesses releases the processes that are still running.
func (w *World) AbandonProcesses() {
	for _, n := range w.Nodes {
		if n.Step != nil {
			n.Step.Abandon()
		}
	}
}

// workerReadBytes divides what a shard reserves for the reads of its workers.
const workerReadBytes = 256 << 10

// stoppedClean checks a stopped node for leaks. Some memory may still be held legitimately: by
// responses that came after the connections closed or were returned to a stopped shard, by reads in
// flight, and by the data read for dead letters and leases that a worker was building.
func (w *World) stoppedClean(n *Node) {
	// A leader without a majority stops with the batches that it could not commit.
	mayHoldBatches := w.Clustered && !w.Idle
	for i, s := range n.Step.Snapshots() {
		under := n.responsesInFlight(i)
		making := !w.Plan.NoWorkers &&
			((s.MemoryResponses-under)%workerReadBytes == 0 || n.Step.JobsInFlight(i) > 0)
		if s.MemoryPending != 0 && !mayHoldBatches ||
			s.MemoryResponses != under && s.Store.ReadsInFlight == 0 && !making {
			w.Fail("shard %d of %v holds %d bytes of batches and %d of answers after its stop, %d of them are in a ring",
				i, n, s.MemoryPending, s.MemoryResponses, under)
		}
	}
}

func Pick[T any](w *World, of ...T) T { return of[w.Random.IntN(len(of))] }

// Chance returns true with probability 1/in.
func (w *World) Chance(in int) bool { return w.Random.IntN(in) == 0 }

// Await advances time until missing returns an empty string.
func (w *World) Await(limit int64, missing func() string) {
	for by := w.Clock.Elapsed + limit; w.Failed == nil; w.Until(w.Clock.Elapsed+20e6, nil) {
		what := missing()
		if what == "" {
			return
		}
		if w.Clock.Elapsed > by {
			w.Fail("no progress in %d seconds: %s\n%s", limit/1e9, what, w.Describe())
		}
	}
}

// entropy is locked while a run has replaced crypto/rand, which is global to the process. Raft draws
// its timeouts from it, and the Kafka listener its IDs.
var entropy sync.Mutex

// ReplaceEntropy makes crypto/rand depend on the seed until restore is called.
func (w *World) ReplaceEntropy() (restore func()) {
	entropy.Lock()
	system := crand.Reader
	crand.Reader = w.Source()
	return func() {
		crand.Reader = system
		entropy.Unlock()
	}
}
