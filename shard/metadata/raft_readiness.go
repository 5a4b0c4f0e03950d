package metadata

import (
	"time"

	"github.com/pulsemq/pulsemq/segment"
)

const (
	// votersWaitMax is how long the nodes of a new cluster wait for enough metadata voters to join.
	// After that, they open their client ports anyway.
	votersWaitMax = 10 * time.Second

	// staleAfter is how long a node may be without a controller, or wait for its disk, before it
	// stops trusting its metadata. An election takes up to 2 seconds.
	staleAfter = 5 * time.Second
)

// The reasons why a node's metadata may be out of date.
const (
	staleDisk    = "its disk is not completing writes"
	staleFull    = "its disk is full"
	staleCluster = "it cannot reach a controller"
)

// readiness tracks whether this node should accept clients.
type readiness struct {
	votersDeadline int64  // monotonic, until when startup waits for voters; 0 if it does not
	bootstrapping  bool   // the node has joined a cluster that has not had all its voters yet
	aloneAndEmpty  bool   // the node has no cluster, and no other seed to ask about one
	waiting        string // as last reported to the probes
	stopCheckAt    int64  // monotonic, before which no stop check starts
	leaderMessages uint64 // the group's count at the last tick
	controllerAt   int64  // monotonic, when the node last heard from a controller
	stale          string // why the metadata may be out of date, or ""
	leftBehind     bool   // it is stale, and another node is known to have newer metadata
}

// expectVoters makes a new node with three or more seeds wait until the cluster can survive the
// loss of a node.
func (rn *raftNode) expectVoters() {
	if rn.shard.Options.Cluster.Seeds >= 3 {
		rn.votersDeadline, rn.bootstrapping = rn.shard.Now+int64(votersWaitMax), true
	}
}

// mayServe reports whether startup is complete, as far as the cluster is concerned.
func (rn *raftNode) mayServe() bool {
	if !rn.registered() || rn.awaitsAdoption() || rn.service.Migrating() {
		return false
	}
	if rn.votersDeadline != 0 && rn.hasVoters() {
		rn.votersDeadline, rn.bootstrapping = 0, false
	} else if rn.shard.Now >= rn.votersDeadline {
		rn.votersDeadline = 0
	}
	return rn.votersDeadline == 0
}

// hasVoters reports whether the cluster has enough metadata voters. The required number depends on
// how many seeds this node is configured with.
func (rn *raftNode) hasVoters() bool {
	metadata, members := rn.service.state, rn.group.Members()
	if rn.shard.Options.Cluster.Seeds >= 5 && metadata.Partitions() == 0 &&
		len(metadata.Nodes()) < 5 {
		return false
	}
	return len(members.Voters) >= max(3, metadata.DesiredVoters()) && !members.Changing()
}

// reportWaiting tells /readyz what this node is waiting for. A new cluster with too few voters
// opens its ports after a while, so that pulsectl can explain the problem. It still reports not
// ready until it has enough voters or has partitions.
func (rn *raftNode) reportWaiting() {
	if rn.bootstrapping && rn.service.ready && (rn.hasVoters() || rn.service.state.Partitions() > 0) {
		rn.bootstrapping = false
	}
	reason := ""
	if !rn.service.ready && !rn.registered() || rn.awaitsAdoption() || rn.bootstrapping {
		reason = rn.waitReason()
	}
	if reason != rn.waiting {
		rn.waiting = reason
		rn.shard.Options.Cluster.Probes.SetWaiting(reason)
	}
}

// logLag returns how long the oldest record of the metadata log has been waiting to become durable. The log can lag
// on a disk that is working, and keep up on one whose reads or segments hang.
func (rn *raftNode) logLag() time.Duration {
	if rn.unsynced.Len() == 0 {
		return 0
	}
	return time.Duration(rn.shard.Now - (*rn.unsynced.Front()).queuedAt)
}

// heardFromController reports whether this node is the controller, or has heard from it since the last
// call.
func (rn *raftNode) heardFromController() bool {
	before := rn.leaderMessages
	rn.leaderMessages = rn.group.LeaderMessages()
	return rn.leaderMessages != before || rn.group.Status().Leader == rn.shard.Options.Rules.Node
}

// checkStale tells the reactors and the log when this node loses or regains contact with the
// cluster.
func (rn *raftNode) checkStale() {
	reason := ""
	if !rn.service.ready || rn.heardFromController() {
		rn.controllerAt = rn.shard.Now
	}
	if rn.logLag() >= staleAfter {
		reason = staleDisk
		if rn.service.store.DiskState() == segment.DiskFull {
			reason = staleFull
		}
	} else if rn.shard.Now-rn.controllerAt >= int64(staleAfter) {
		reason = staleCluster
	}
	if reason == rn.stale {
		return
	}
	rn.stale = reason
	rn.shard.Ports.SetStale(reason)
	if reason == "" {
		rn.shard.Ports.Log.Info("this node has regained contact with the cluster")
		return
	}
	rn.shard.Ports.Log.Warn("this node has lost contact with the cluster and reports that it is not ready",
		"reason", reason)
}
