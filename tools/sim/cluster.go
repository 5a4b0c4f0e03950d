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

// cluster is the part of a world that has several nodes. Processes, disks and the clients' wires
// are those of a single node. Clients and checkers are its own: they follow leaders, and no end of
// one process explains a loss to them.
type cluster struct {
	*world
	size    int // nodes that found it
	network network
	credit  uint32
	admin   *client

	topics    []*clusterTopic
	batches   map[int64]*sentBatch // by number
	writers   []*writer
	readers   []*reader
	streams   []*streamGroup
	queues    []*workGroup
	changes   int                            // of topics and nodes, under way
	views     map[uint64]string              // what the metadata of an epoch say
	epoch     uint64                         // the newest of them
	described *proto.DescribeClusterResponse // last

	kinds     []clusterFault // that this run has
	factorMin int            // of topics, so that they bear them
	hadSingle bool
	addresses int     // that were given out beyond the first ones
	strangers []*node // that do not belong to this cluster
	// losses counts the times that a disk may have lost what was written and not synced.
	losses int
	calm   bool // clients begin nothing new
	// writeAfter: once all is healed, a partition is written until it has taken a batch made later.
	writeAfter int64

	iterator proto.RecordIterator // used again
}

// entropy is held by a run of a cluster: Raft draws its time-outs from crypto/rand, of which a
// process has one.
var entropy sync.Mutex

func (w *world) newCluster(size int) *cluster {
	c := &cluster{world: w, size: size, batches: map[int64]*sentBatch{}, views: map[uint64]string{}}
	w.groups, w.queues, w.nodes, w.clock.wrong = nil, nil, nil, 0
	w.plan.reactors, w.plan.time = 1, w.between(3e9, 10e9)
	w.plan.diskFaults, w.plan.fullDisk = false, false // until there has been one
	p := &w.plan
	p.requestSlots, p.answerSlots = cmp.Or(p.requestSlots, 64), cmp.Or(p.answerSlots, 64)
	p.messageSlots = 8 * cmp.Or(p.messageSlots, 8) // the pings of all nodes have to fit
	p.light, p.segmentBytes = !w.chance(6), 1<<20  // the least that metadata take
	p.cacheBytes = pick(w, 32<<10, p.cacheBytes)   // with little, readers go to the disk
	c.credit = pick[uint32](w, 256<<10, 4<<20, 4<<20)
	c.network = network{world: w, cuts: map[[2]*node]int{},
		delayMax: pick[int64](w, 100e3, 1e6, 10e6)}
	for range size {
		c.addNode()
	}
	return c
}

func pick[T any](w *world, of ...T) T { return of[w.random.IntN(len(of))] }

// chance is true one time in so many.
func (w *world) chance(in int) bool { return w.random.IntN(in) == 0 }

func (c *cluster) addNode() *node {
	n := &node{world: c.world, id: core.NodeID(len(c.nodes) + 1), files: mem.New()}
	n.shards, n.skew = pick(c.world, 1, 1, 2), c.between(-200e6, 200e6)
	c.nodes = append(c.nodes, n)
	return n
}

func (c *cluster) run() {
	entropy.Lock()
	system := crand.Reader
	defer func() {
		crand.Reader = system
		entropy.Unlock()
	}()
	crand.Reader = c.source()

	for _, n := range c.nodes {
		c.after(c.between(0, 200e6), n.start)
	}
	c.await(clusterHealTime, c.allServe)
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
	c.await(4e9, c.changed) // without faults no request waits for a time-out
	c.beginFaults()
	c.faults.later(50e6, 600e6, c.change)
	c.faults.later(10e6, 100e6, c.probe)
	c.until(c.clock.monotonic+c.plan.time, nil)
	c.finale()
}

// await lets time pass until nothing is missing any more.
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

// every does something again and again, until it says that it is over.
func (c *cluster) every(pace int64, do func() (again bool)) {
	var step func()
	step = func() {
		if do() {
			c.after(c.between(pace/2, pace), step)
		}
	}
	c.after(c.between(0, pace), step)
}

// sawView holds all nodes to the same metadata at the same epoch.
func (c *cluster) sawView(n *node, view core.View) {
	says := describeView(view)
	if before, known := c.views[view.Epoch()]; !known {
		c.views[view.Epoch()], c.epoch = says, max(c.epoch, view.Epoch())
		c.note("metadata"+says, int64(view.Epoch()))
		if c.faults.on && c.chance(6) { // chance alone seldom hits a change of leaders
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

// describe says how each node is and, as partition=leader@epoch[voters], what it believes.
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

// unexpected fails for an error that does not pass by itself.
func (c *cluster) unexpected(what string, e *proto.Error) {
	if e != nil && !passing(e) {
		c.fail("%s is told %v", what, e)
	}
}
