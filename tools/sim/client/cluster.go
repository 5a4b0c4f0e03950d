// Package client has the simulated clients, for one node and for clusters, and the checkers of what
// they read and write.
package client

import (
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Cluster is one workload's view of a cluster of one or more nodes: its topics, its clients and their
// checkers. The operator has a view too, which leads to all the others.
type Cluster struct {
	*world.World
	*registry
	Prefix    string // of its topics' names
	Admin     *Client
	Topics    []*Topic
	Batches   map[int64]*Batch // by number
	Conns     []*Conn
	Producers []*Producer
	Consumers []*Consumer
	Streams   []*StreamGroup
	Queues    []*QueueGroup

	Paces        []int64 // each producer picks its interval from these
	patient      bool    // clients never time out, so a request without a response fails the run
	SmallBatches bool
	OwnTiering   bool // it chooses which of its topics are tiered
	Changes      int  // topic and node changes in progress
	Calm         bool // clients start no new work
	Paused       bool // producers create no batches for now
	// After healing, each partition is written to until it accepts a batch created after
	// writeAfter.
	WriteAfter int64
	generation int // a new one ends the loops of all earlier clients

	Builder  proto.BatchBuilder // reused
	iterator proto.RecordIterator
}

// registry is what all views of a cluster share.
type registry struct {
	Described *proto.DescribeClusterResponse // the latest response
	Operator  *Cluster
	Workloads []*Cluster
	FactorMin int // lowest replication factor that tolerates the faults
	// Disrupted is set once the run has had a severe fault. There may then be too few nodes for a while.
	Disrupted bool
	ids       map[int64]bool       // producer IDs given out
	evictable map[int64]*Evictable // by producer ID
	attempts  int64
}

// NewCluster returns the operator's view of a world.
func NewCluster(w *world.World) *Cluster {
	r := &registry{ids: map[int64]bool{}, evictable: map[int64]*Evictable{}}
	r.Operator = r.newView(w, "operator")
	w.OnLog = append(w.OnLog, r.Operator.checkDivergence)
	return r.Operator
}

func (r *registry) newView(w *world.World, prefix string) *Cluster {
	c := &Cluster{World: w, registry: r, Prefix: prefix, Batches: map[int64]*Batch{},
		Paces: []int64{20e6, 100e6, 100e6, 200e6, 600e6}}
	c.Admin = c.NewClient("admin")
	return c
}

// AddWorkload returns a view whose topics' names start with prefix.
func (c *Cluster) AddWorkload(prefix string) *Cluster {
	view := c.newView(c.World, prefix)
	c.Workloads = append(c.Workloads, view)
	return view
}

// StopClients ends the view's clients and starts a new admin.
func (c *Cluster) StopClients() {
	c.DisconnectAll()
	c.ForgetClients()
}

func (c *Cluster) DisconnectAll() {
	for i := 0; i < len(c.Conns); i++ { // a request that fails may open another connection
		c.Conns[i].Close()
	}
}

// ForgetClients is like stopClients, but leaves the connections alone.
func (c *Cluster) ForgetClients() {
	c.generation++
	c.Producers, c.Consumers, c.Streams, c.Queues, c.Changes = nil, nil, nil, nil, 0
	c.Admin = c.NewClient("admin")
}

// Every calls do periodically until it returns false or the clients are stopped.
func (c *Cluster) Every(pace int64, do func() (again bool)) {
	generation := c.generation
	c.World.Every(pace, func() bool { return generation == c.generation && do() })
}

// Changed describes an unfinished change by this workload or by the operator.
func (c *Cluster) Changed() string {
	if c.Changes+c.Operator.Changes > 0 {
		return fmt.Sprintf("a change of a topic or node is not done: %+v", c.Described)
	}
	return ""
}

// KillOne kills a node, and waits until all nodes serve again. It spares the ends of a cut link, because a node can't
// start without a link to the controller.
func (c *Cluster) KillOne(n *world.Node) {
	if !n.EndsCutLink() {
		n.Kill()
	}
	c.Sleep(world.OutageMax)
	c.Await(world.HealTime, c.AllServe)
}

// Unexpected fails the run on an error that is not transient.
func (c *Cluster) Unexpected(what string, e *proto.Error) {
	if e != nil && !IsTransient(e) {
		c.Fail("%s is told %v", what, e)
	}
}

// TookProducerID checks that a producer ID has not been issued before.
func (c *Cluster) TookProducerID(id int64) {
	if c.ids[id] {
		c.Fail("producer id %d was given out twice", id)
	}
	c.ids[id] = true
}

var clientEvents = world.NewCounterGroup("clients")

var (
	countRequests       = clientEvents.Add("requests")
	CountAcks           = clientEvents.Add("batches acknowledged")
	CountShown          = clientEvents.Add("batches read")
	countTrims          = clientEvents.Add("trims")
	countTruncations    = clientEvents.Add("truncations")
	CountJoins          = clientEvents.Add("joins")
	CountBeats          = clientEvents.Add("heartbeats")
	CountTakes          = clientEvents.Add("takeovers")
	CountCommits        = clientEvents.Add("commits")
	CountFenced         = clientEvents.Add("stale commits")
	CountSeeks          = clientEvents.Add("offset resets")
	CountLeased         = clientEvents.Add("jobs leased")
	CountSettled        = clientEvents.Add("jobs settled")
	CountDeadLetters    = clientEvents.Add("dead letters")
	CountKafkaAcks      = clientEvents.Add("Kafka batches")
	CountKafkaCommits   = clientEvents.Add("Kafka commits")
	CountKafkaTakeovers = clientEvents.Add("Kafka takeovers from SDK consumers")
	countKafkaSetReads  = clientEvents.Add("Kafka reads of several partitions")
	countExpiredReads   = clientEvents.Add("Kafka reads of expired records")
)
