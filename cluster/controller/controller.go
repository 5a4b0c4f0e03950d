package controller

import (
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

const (
	// silenceMax is after which time without a word a node counts as dead.
	silenceMax = 1500 * time.Millisecond

	// positionsWait is how long the voters of a partition without a leader may take to say what
	// they have. Who has more can be appointed later, but then it costs a copy.
	positionsWait = 300 * time.Millisecond

	// openWait is how long an epoch may take to become active before its leader is asked whether it
	// is at work: a node with a stuck disk lives, and never hears of its appointment.
	openWait = 2 * time.Second

	// chorePause is the time between two looks at what is not urgent.
	chorePause = time.Second

	// healthyAfter is how long a node has to live before it is given leaders again.
	healthyAfter = time.Minute

	// itemsMax bounds the partitions of one command.
	itemsMax = 50_000
)

// Epoch names an epoch of a partition.
type Epoch = cluster.Active

// Position is what a node has of a partition.
type Position struct {
	Partition core.PartitionID
	Promised  core.LeaderEpoch // the newest epoch that it knows
	Term      core.Term        // of its last entry
	Index     core.Index
	// Suspect: it may lack what it had acknowledged.
	Suspect bool
	// InOffice: it leads the promised epoch, or waits for nothing but other replicas to do so.
	InOffice bool
}

// Yield is a leader's word that another voter has all that it has, and may lead.
type Yield struct {
	Epoch
	To core.NodeID
}

// Question asks a node for its Positions.
type Question struct {
	Node       core.NodeID
	Partitions []core.PartitionID
}

// Orders are what follows from a Step.
type Orders struct {
	// Commands are to be proposed in their order.
	Commands []cluster.Command
	// Questions go to nodes, which answer with Positions.
	Questions []Question
	// Yields go to the leaders: each takes nothing new, waits until the other voter has all, and
	// says Yielded. A leader that stops by itself does the same without being asked.
	Yields []Yield
	// Lost are the nodes that have just been down for RebuildAfter.
	Lost []core.NodeID
}

// Controller is what the leader of the metadata knows of the nodes, and what it is about to do.
type Controller struct {
	// RebuildAfter is how long a node may be down before its replicas move elsewhere; 0 is forever.
	RebuildAfter time.Duration
	lost         []core.NodeID // down for that long

	own   core.NodeID
	began int64
	nodes map[core.NodeID]*node
	// members of the metadata group, voters and learners; nil: not heard of yet.
	members []core.NodeID
	voting  []core.NodeID // of these

	// What leaders have said since the last Step.
	active   []Epoch
	filled   []Epoch
	yielded  []Yield
	resigned map[core.PartitionID]core.LeaderEpoch // until there is a later epoch

	election *election
	chores   int64 // when they were done last
	evenAt   int64 // when leaders were last found as even as they can be
	evenDue  int64 // when they are to be looked at again, after an election
	yielding map[core.PartitionID]int64

	// inactive are the epochs that were not active at the last look, which was at inactiveAt.
	inactive   map[Epoch]bool
	inactiveAt int64

	evacuateAt  int64
	evacuations int
}

// New begins when this node has become the leader of the metadata. Times are monotonic, in
// nanoseconds.
func New(own core.NodeID, now int64) *Controller {
	return &Controller{
		own: own, began: now, nodes: map[core.NodeID]*node{},
		resigned: map[core.PartitionID]core.LeaderEpoch{}, yielding: map[core.PartitionID]int64{},
	}
}

// Active takes a leader's word that a majority of the voters holds the first entry of its epochs.
func (c *Controller) Active(epochs []Epoch) { c.active = append(c.active, epochs...) }

// Filled takes a leader's word that the planned voters of its partitions have nearly all.
func (c *Controller) Filled(epochs []Epoch) { c.filled = append(c.filled, epochs...) }

// Yielded takes a leader's word that others may lead.
func (c *Controller) Yielded(list []Yield) { c.yielded = append(c.yielded, list...) }

// Resigned takes a node's word that it does not lead epochs for which it was appointed: it has
// started anew, lost a tail to its disk, or reaches no majority.
func (c *Controller) Resigned(epochs []Epoch) {
	for _, e := range epochs {
		c.resigned[e.Partition] = max(c.resigned[e.Partition], e.Epoch)
	}
}

// Step says what is to be done.
func (c *Controller) Step(now int64, m *cluster.Metadata) (o Orders) {
	appoint := &appointments{decided: map[core.PartitionID]bool{}}
	c.settle(&o, m)
	if c.elect(now, m, appoint, &o); len(appoint.items) > 0 {
		c.evenDue = now + int64(healthyAfter)
	}
	c.yield(now, m, appoint)
	c.fill(now, m, appoint)
	c.evacuate(now, m, &o)
	if len(appoint.items) == 0 && now-c.chores >= int64(chorePause) {
		c.chores = now
		c.replace(now, m, appoint, &o)
		c.remove(m, &o)
		c.findLost(now, m, &o)
		c.balance(now, m, c.plan(now, m, &o), &o)
	}
	for items := appoint.items; len(items) > 0; {
		n := min(itemsMax, len(items))
		o.Commands = append(o.Commands, &cluster.PartitionsAppoint{Items: items[:n:n]})
		items = items[n:]
	}
	return o
}

// appointments are gathered for one command: a partition begins one epoch at a time.
type appointments struct {
	items   []cluster.Appoint
	decided map[core.PartitionID]bool
}

func (a *appointments) add(item cluster.Appoint) {
	if !a.decided[item.Partition] {
		a.decided[item.Partition] = true
		a.items = append(a.items, item)
	}
}

// settle passes on which epochs are active.
func (c *Controller) settle(o *Orders, m *cluster.Metadata) {
	var items []Epoch
	for _, e := range c.active {
		if a, ok := m.Appointment(e.Partition); ok && a.Epoch == e.Epoch && !a.Active {
			items = append(items, e)
		}
	}
	c.active = nil
	for len(items) > 0 {
		n := min(itemsMax, len(items))
		o.Commands = append(o.Commands, &cluster.PartitionsActive{Items: items[:n:n]})
		items = items[n:]
	}
}
