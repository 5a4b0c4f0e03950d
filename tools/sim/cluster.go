package main

import (
	"cmp"
	crand "crypto/rand"
	"fmt"
	"strings"
	"sync"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// cluster is the multi-node part of a world. It reuses the single-node processes, disks and client
// connections, but has its own clients and checkers: they follow leaders, and do not accept data
// loss after one process exits.
type cluster struct {
	*world
	size    int // nodes that bootstrap the cluster
	network network
	credit  uint32
	admin   *client

	topics    []*clusterTopic
	batches   map[int64]*sentBatch // by number
	writers   []*writer
	readers   []*reader
	streams   []*streamGroup
	queues    []*workGroup
	changes   int                            // topic and node changes in progress
	views     map[uint64]string              // metadata by epoch
	epoch     uint64                         // the newest epoch in views
	described *proto.DescribeClusterResponse // the latest response

	kinds     []clusterFault // fault kinds enabled in this run
	factorMin int            // lowest replication factor that tolerates the faults
	hadSingle bool
	addresses int     // number of extra addresses assigned
	strangers []*node // that do not belong to this cluster
	// losses counts the times that a disk may have lost what was written and not synced.
	losses int
	calm   bool // clients start no new work
	// After healing, each partition is written to until it accepts a batch created after
	// writeAfter.
	writeAfter int64
	// losesHistory is set after the final audit. It ends the loops of all earlier clients.
	losesHistory bool

	iterator proto.RecordIterator // reused
}

// entropy is locked while a run has replaced crypto/rand, which is global to the process. Raft draws
// its timeouts from it, and the Kafka listener its IDs.
var entropy sync.Mutex

// replaceEntropy makes crypto/rand depend on the seed until restore is called.
func (w *world) replaceEntropy() (restore func()) {
	entropy.Lock()
	system := crand.Reader
	crand.Reader = w.source()
	return func() {
		crand.Reader = system
		entropy.Unlock()
	}
}

func (w *world) newCluster(size int) *cluster {
	c := &cluster{world: w, size: size, batches: map[int64]*sentBatch{}, views: map[uint64]string{}}
	w.groups, w.queues, w.nodes, w.clock.wrong = nil, nil, nil, 0
	w.plan.reactors, w.plan.time = 1, w.between(3e9, 10e9)
	w.plan.diskFaults, w.plan.fullDisk = false, false // until there has been one
	p := &w.plan
	p.requestSlots, p.answerSlots = cmp.Or(p.requestSlots, 64), cmp.Or(p.answerSlots, 64)
	p.messageSlots = 8 * cmp.Or(p.messageSlots, 8) // must fit the pings of all nodes
	p.light, p.segmentBytes = !w.chance(6), 1<<20  // the minimum for the metadata log
	p.cacheBytes = pick(w, 32<<10, p.cacheBytes)   // a small cache forces disk reads
	c.credit = pick[uint32](w, 256<<10, 4<<20, 4<<20)
	c.network = network{world: w, cuts: map[[2]*node]int{},
		delayMax: pick[int64](w, 100e3, 1e6, 10e6)}
	for range size {
		c.addNode()
	}
	return c
}

func pick[T any](w *world, of ...T) T { return of[w.random.IntN(len(of))] }

// chance returns true with probability 1/in.
func (w *world) chance(in int) bool { return w.random.IntN(in) == 0 }

func (c *cluster) addNode() *node {
	n := &node{world: c.world, id: core.NodeID(len(c.nodes) + 1), files: mem.New()}
	n.shards, n.skew = pick(c.world, 1, 1, 2), c.between(-200e6, 200e6)
	c.nodes = append(c.nodes, n)
	return n
}

func (c *cluster) run() { c.withNodes(c.runClients) }

// withNodes starts the nodes, and calls do once they all serve.
func (c *cluster) withNodes(do func()) {
	defer c.replaceEntropy()()
	for _, n := range c.nodes {
		c.after(c.between(0, 200e6), n.start)
	}
	c.await(clusterHealTime, c.allServe)
	do()
}

func (c *cluster) runClients() {
	c.chooseFaults()
	c.admin = c.newClient("admin")
	if c.plan.scheduleBytes != 0 {
		c.runSchedules()
		return
	}
	if c.requestRun {
		c.runRequests()
		return
	}
	if c.attributes {
		c.runAttributes()
		return
	}
	if c.plan.jobs {
		c.runJobs()
		return
	}
	if c.transactions != nil {
		c.runTransactions()
		return
	}
	if c.tiering != nil {
		c.tiering.run(c.world)
		return
	}
	if c.orderRun {
		c.runOrder()
		return
	}
	for range 1 + c.random.IntN(3) {
		c.addTopic()
	}
	if c.kafkaRun {
		c.addKafkaTopic()
	}
	c.await(4e9, c.changed) // without faults, no request waits for a timeout
	c.beginFaults()
	c.faults.later(50e6, 600e6, c.change)
	c.faults.later(10e6, 100e6, c.probe)
	c.until(c.clock.monotonic+c.plan.time, nil)
	c.finale()
}

// await advances time until missing returns an empty string.
func (c *cluster) await(limit int64, missing func() string) {
	for by := c.clock.monotonic + limit; c.failed == nil; c.until(c.clock.monotonic+20e6, nil) {
		what := missing()
		if what == "" {
			return
		}
		if c.clock.monotonic > by {
			c.fail("no progress in %d seconds: %s\n%s", limit/1e9, what, c.describe())
		}
	}
}

func (c *cluster) allServe() string {
	for _, n := range c.nodes {
		if n.state != nodeUp && !n.held && !n.leaves {
			return n.String() + " does not serve"
		}
	}
	return ""
}

func (c *cluster) changed() string {
	if c.changes > 0 {
		return fmt.Sprintf("a change of a topic or node is not done: %+v", c.described)
	}
	return ""
}

// every calls do periodically until it returns false.
func (c *cluster) every(pace int64, do func() (again bool)) {
	var step func()
	phase := c.losesHistory
	step = func() {
		if phase == c.losesHistory && do() {
			c.after(c.between(pace/2, pace), step)
		}
	}
	c.after(c.between(0, pace), step)
}

// sawView checks that all nodes have the same metadata at the same epoch.
func (c *cluster) sawView(n *node, view core.View) {
	says := describeView(view)
	if before, known := c.views[view.Epoch()]; !known {
		c.views[view.Epoch()], c.epoch = says, max(c.epoch, view.Epoch())
		c.note("metadata"+says, int64(view.Epoch()))
		if c.faults.on && c.chance(6) { // random faults rarely hit a leader change
			c.after(c.between(0, 4*(c.plan.diskLatencyMax+c.network.delayMax)), c.strike)
		}
	} else if before != says {
		c.fail("the metadata of epoch %d are%s on %v, and were%s", view.Epoch(), says, n, before)
	}
}

func describeView(view core.View) string {
	var b strings.Builder
	view.TopicsAfter("", func(t *core.Topic) bool {
		fmt.Fprintf(&b, " %s:", t.Name)
		for _, p := range t.Partitions {
			fmt.Fprintf(&b, " %d=%d@%d%v", p.ID, p.Leader, p.LeaderEpoch, p.Voters)
		}
		return true
	})
	return b.String()
}

// describe returns each node's state and its view, as partition=leader@epoch[voters].
func (c *cluster) describe() string {
	var b strings.Builder
	var newest core.View
	for _, n := range c.nodes {
		fmt.Fprintf(&b, "%v is %v", n, n.state)
		if n.view != nil {
			fmt.Fprintf(&b, " at epoch %d", n.view.Epoch())
			if newest == nil || n.view.Epoch() > newest.Epoch() {
				newest = n.view
			}
		}
		b.WriteString("; ")
	}
	if newest != nil {
		b.WriteString(describeView(newest))
	}
	return b.String()
}

// unexpected fails the run on an error that is not transient.
func (c *cluster) unexpected(what string, e *proto.Error) {
	if e != nil && !passing(e) {
		c.fail("%s is told %v", what, e)
	}
}
