package metadata

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// tickInterval is the time between two ticks of the Raft group.
	tickInterval = 100 * time.Millisecond

	// registerInterval is the pause between two attempts to register this node.
	registerInterval = 500 * time.Millisecond

	// waitLogInterval is how often a startup logs that it is waiting for other nodes.
	waitLogInterval = 10 * time.Second

	// retainedEntriesMax is how many entries are kept after the last snapshot.
	retainedEntriesMax = 4096

	// peerTimeout is how long a change waits for other nodes to apply it, and how recently a node
	// must have been heard from to be waited for.
	peerTimeout = core.FailureTimeoutMax

	// epochWaitersMax limits the requests from other nodes that wait for a metadata epoch.
	epochWaitersMax = 1024
)

// raftNode is the decider of a cluster node: its member of the metadata Raft group. It stores the
// group's writes in the metadata partition's log, carries the group's messages, and queues the
// committed commands in the service.
//
// The log is append-only: each write names the indexes of its entries and supersedes earlier writes
// for them. A command takes effect on this node only once the log records it as applied
// (recordApplied), so startup can open every partition that may hold records without asking other
// nodes.
//
// Invariant: persisted is what a startup would find if all records in the log were durable.
type raftNode struct {
	service      *Service
	shard        *port.Shard
	group        *consensus.Group // nil while this node belongs to no cluster
	clusterID    string
	persisted    consensus.Stored
	startCount   uint64 // the data directory's startup count, including this startup
	startDurable bool   // startCount is durable

	// expected lists the seed nodes that have not registered yet, if this startup bootstrapped the
	// cluster.
	expected []core.NodeID

	unwritten          core.Queue[*raftRecord] // not yet appended to the log
	unsynced           core.Queue[*raftRecord] // appended but not yet durable
	appliedIndex       core.Index              // durably recorded as applied
	appliedIndexQueued core.Index              // queued to be recorded as applied

	proposed     map[consensus.Token]*change // waiting for their outcome
	retries      []*change                   // to be proposed when there is a leader
	pendingReads []*pendingRead              // requests that wait for the newest state
	// readTerm is the term in which pendingReads were submitted for a ReadIndex check.
	readTerm core.Term
	raisedIn core.Term    // the term in which this node has proposed a cluster.FeatureRaise
	results  []raftResult // outcomes that the group has reported since the last turn

	tokens
	recovery
	readiness
	adoption
	control
	nodeHealth
	epochWaiters []epochWaiter // other nodes' requests for an epoch that is not published yet

	timer      port.Timer
	bootedAt   int64
	registerAt int64
	waitLogAt  int64 // when to log next that startup is waiting
}

func (rn *raftNode) options() cluster.Options {
	o := rn.shard.Options.Metadata
	o.ClusterID = rn.clusterID
	return o
}

func (rn *raftNode) status() Status {
	return Status{Start: rn.startCount, History: rn.history, Recovering: rn.recovering(),
		Recovered: rn.recovered(), LeftBehind: rn.leftBehind,
		Slow: rn.monitor.Verdict(), RoundTrip: rn.monitor.RoundTrip()}
}

func (rn *raftNode) quorum() (controller core.NodeID, voters, expected []core.NodeID) {
	return rn.group.Status().Leader, rn.group.Members().Voters, rn.expected
}

func (rn *raftNode) leaderTerm() core.Term {
	if rn.group == nil || !rn.group.Status().Ready {
		return 0
	}
	return rn.group.Status().Term
}

// publishMembers publishes the newest state to this node's threads, before the shards have
// applied it.
func (rn *raftNode) publishMembers() {
	rn.expected = slices.DeleteFunc(rn.expected, func(id core.NodeID) bool {
		return rn.service.state.Node(id) != nil
	})
	rn.shard.Ports.Members.Publish(rn.service.state.View())
}

// registered reports whether the cluster has registered this startup of the node.
func (rn *raftNode) registered() bool { return rn.registeredIn(rn.service.state) }

func (rn *raftNode) registeredIn(state *cluster.Metadata) bool {
	n := state.Node(rn.shard.Options.Rules.Node)
	return n != nil && n.Start == rn.startCount && n.DirectoryID == rn.shard.Options.DirectoryID &&
		rn.history.Includes(n.Token)
}

// Send sends a consensus message to another member.
func (rn *raftNode) Send(to core.NodeID, message []byte) {
	rn.shard.SendMessage(&mail.Message{Kind: mail.MessageConsensus, From: rn.shard.Address(),
		To: rn.shard.AddressAt(to, core.MetadataPartition), Body: message})
}
