package controller

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

const (
	// nodeTimeout is how long a node may be silent before it counts as dead. Its leaders are normally
	// replaced sooner: see Controller.Failed.
	nodeTimeout = core.FailureTimeoutMax

	// positionsTimeout is how long the voters of a leaderless partition have to report where their
	// logs end. If the voter with the longest log misses it, another voter can still be assigned,
	// but must then copy the entries that it lacks.
	positionsTimeout = 300 * time.Millisecond

	// activationTimeout is how long an epoch may take to become active before the controller checks
	// on its leader. Heartbeats are not enough: a node with a stuck disk is alive, but never learns
	// that it was assigned.
	activationTimeout = 2 * time.Second

	// busyChecksMax is how many of those checks a leader gets while it is only busy. Replacing it
	// would give its backlog to the next leader, and add to the work of all nodes.
	busyChecksMax = 8

	// maintenanceInterval is the interval between runs of the non-urgent tasks.
	maintenanceInterval = time.Second

	// maintenanceIntervalMax applies instead while commands are pending. It keeps a steady stream of
	// commands from delaying those tasks forever.
	maintenanceIntervalMax = 10 * time.Second

	// healthyAfter is how long a node must be up before it gets leaders again.
	healthyAfter = time.Minute

	// itemsMax limits the number of partitions in one command.
	itemsMax = 50_000
)

// Epoch identifies an epoch of a partition.
type Epoch = cluster.Active

// Transfer is a leadership transfer to another voter, either requested or reported as ready.
type Transfer struct {
	Epoch
	To core.NodeID
}

// PositionRequest asks a node where its replicas' logs end.
type PositionRequest struct {
	Node       core.NodeID
	Partitions []core.PartitionID
}

// Actions is the result of a Step.
type Actions struct {
	// Commands must be proposed in order.
	Commands []cluster.Command
	// PositionRequests are sent to nodes, which respond with ReportPosition.
	PositionRequests []PositionRequest
	// Transfers are sent to partition leaders. Each leader stops accepting writes, waits for its
	// successor to catch up, and reports ReportTransferReady. A leader that is shutting down does the
	// same without a request.
	Transfers []Transfer
	// Successors lists the leaders that Commands assign in transfers and replica moves.
	Successors []cluster.LeaderChange
	// Lost lists the nodes whose downtime has just reached RebuildAfter.
	Lost []core.NodeID
	// These count the leaders that Commands replace without a transfer, by reason.
	Down, Resigned, Overdue int
}

// Controller holds the metadata leader's view of the nodes, and its pending decisions.
type Controller struct {
	// RebuildAfter is how long a node may be down before its replicas move elsewhere; 0 is forever.
	RebuildAfter time.Duration
	lost         []core.NodeID // down for that long
	// Downtime is how long each node had already been down when this controller started. It counts
	// toward RebuildAfter until the node is heard from.
	Downtime map[core.NodeID]time.Duration

	// CommandsPending is set while the metadata log has commands that are not applied yet. One of
	// them may be an operator's move, which a plan based on the older metadata would overwrite.
	CommandsPending bool

	// Usage holds the nodes' reports on their space and load. The owner keeps it current.
	Usage cluster.Usage
	// Workers plan the moves. If it is nil, Step does that itself.
	Workers  core.Workers
	planning *planning     // the last job
	barred   []core.NodeID // from leading, by the metadata

	// Failed lists the nodes that a majority finds silent. They lose their leaderships and get no new
	// ones. Everything else waits until they count as dead, because the silence may be brief.
	Failed []core.NodeID

	// Demoted lists the nodes that are too slow to lead.
	Demoted []core.NodeID

	self      core.NodeID
	peers     *Peers
	startedAt int64
	nodes     map[core.NodeID]*node
	// members lists the metadata group's voters and learners. It is nil until they are known.
	members []core.NodeID
	voting  []core.NodeID // the voters among members

	// Reports from leaders since the last Step.
	active          []Epoch
	caughtUp        []Epoch
	transfersReady  []Transfer
	transfersWanted []Transfer
	resigned        map[core.PartitionID]core.LeaderEpoch // until there is a later epoch

	election      *election
	maintenanceAt int64 // when the non-urgent tasks last ran
	balancedAt    int64 // when leaders were last found to be balanced
	balanceDue    int64 // when to check their balance again after an election
	transferring  map[core.PartitionID]pendingTransfer

	// The inactive map holds the epochs that were not active at the last check. inactiveAt is the
	// time of that check, and previousCheckAt that of the one before.
	inactive                    map[Epoch]int // the number of checks that found each
	inactiveAt, previousCheckAt int64

	evacuateAt int64
	evacuating map[Epoch]core.NodeID // the successors that the last round proposed
}

// New creates a controller when this node becomes the metadata leader. The owner keeps peers
// current. Times are monotonic nanoseconds.
func New(own core.NodeID, peers *Peers, now int64) *Controller {
	return &Controller{
		self: own, peers: peers, startedAt: now, nodes: map[core.NodeID]*node{},
		resigned: map[core.PartitionID]core.LeaderEpoch{}, transferring: map[core.PartitionID]pendingTransfer{},
	}
}

// Step returns the actions to take now.
func (c *Controller) Step(now int64, m *cluster.Metadata) (o Actions) {
	leaderChange := &leaderAssignments{decided: map[core.PartitionID]bool{}}
	c.barred = m.BarredFromLeading()
	c.observe(now)
	c.activateEpochs(now, &o, m)
	if c.elect(now, m, leaderChange, &o); len(leaderChange.items) > 0 {
		c.balanceDue = now + int64(healthyAfter)
	}
	elected := len(leaderChange.items)
	c.assignTransferees(now, m, leaderChange)
	c.promoteLearners(now, m, leaderChange)
	o.Successors = append(o.Successors, leaderChange.items[elected:]...)
	c.startWantedTransfers(now, m, &o)
	c.evacuate(now, m, &o)
	quiet := len(leaderChange.items) == 0
	if quiet && c.maintenanceDue(now) {
		c.maintenanceAt = now
		c.replace(now, m, leaderChange, &o)
		c.remove(m, &o)
		c.findLost(now, m, &o)
		c.startPlanning(now, m)
	}
	if c.submitPlanning(); quiet {
		c.applyPlanning(now, m, &o)
	}
	for items := range slices.Chunk(leaderChange.items, itemsMax) {
		o.Commands = append(o.Commands, &cluster.PartitionsAssignLeaders{Items: items})
	}
	for items := range slices.Chunk(leaderChange.plans, itemsMax) {
		o.Commands = append(o.Commands, &cluster.PartitionsPlan{Items: items})
	}
	return o
}

func (c *Controller) maintenanceDue(now int64) bool {
	if c.CommandsPending {
		return now-c.maintenanceAt >= int64(maintenanceIntervalMax)
	}
	return now-c.maintenanceAt >= int64(maintenanceInterval)
}

// leaderAssignments collects the items of one PartitionsAssignLeaders command. It allows at most
// one new epoch per partition.
type leaderAssignments struct {
	items   []cluster.LeaderChange
	decided map[core.PartitionID]bool
	plans   []cluster.Plan // the moves that these assignments undo, to be planned again after them
}

func (a *leaderAssignments) add(item cluster.LeaderChange) {
	if !a.decided[item.Partition] {
		a.decided[item.Partition] = true
		a.items = append(a.items, item)
	}
}

// activateEpochs adds the commands that mark reported epochs as active.
func (c *Controller) activateEpochs(now int64, o *Actions, m *cluster.Metadata) {
	var items []Epoch
	for _, e := range c.active {
		if a, ok := m.LeaderAssignment(e.Partition); ok && a.Epoch == e.Epoch && !a.Active {
			items = append(items, e)
			if s := c.shard(a.Leader, e.Partition); s != nil {
				s.activatingUntil = now + int64(activationTimeout)
			}
		}
	}
	c.active = nil
	for chunk := range slices.Chunk(items, itemsMax) {
		o.Commands = append(o.Commands, &cluster.PartitionsActive{Items: chunk})
	}
}
