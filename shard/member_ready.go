package shard

import "time"

const (
	// votersWaitMax is how long the nodes of a new cluster wait for it to have its voters before
	// they open their client ports anyway.
	votersWaitMax = 10 * time.Second

	// staleAfter is how long a node may be without a controller, or wait for its disk, before it
	// stops trusting its metadata. An election takes up to 2 seconds.
	staleAfter = 5 * time.Second
)

// The reasons why a node's metadata may be out of date.
const (
	staleDisk    = "its disk is not completing writes"
	staleCluster = "it cannot reach a controller"
)

// readiness tracks whether this node should accept clients.
type readiness struct {
	votersBy       int64  // monotonic, until when startup waits for voters; 0 if it does not
	founding       bool   // the node has joined a cluster that has not had all its voters yet
	waiting        string // as last reported to the probes
	stopCheckAt    int64  // monotonic, before which no stop check starts
	leaderMessages uint64 // the group's count at the last tick
	controllerAt   int64  // monotonic, when the node last heard from a controller
	stale          string // why the metadata may be out of date, or ""
}

// expectVoters makes a new node with three or more seeds wait until the cluster can survive the
// loss of a node.
func (m *member) expectVoters() {
	if machine := m.admin.machine; machine.Options.Cluster.Seeds >= 3 {
		m.votersBy, m.founding = machine.Now+int64(votersWaitMax), true
	}
}

// mayServe reports whether startup is complete, as far as the cluster is concerned.
func (m *member) mayServe() bool {
	if !m.registered() {
		return false
	}
	if m.votersBy != 0 && (m.hasVoters() || m.admin.machine.Now >= m.votersBy) {
		m.votersBy = 0
	}
	return m.votersBy == 0
}

// hasVoters reports whether the cluster has as many voters as this node's seeds call for.
func (m *member) hasVoters() bool {
	metadata, members := m.admin.metadata, m.group.Members()
	if m.admin.machine.Options.Cluster.Seeds >= 5 && metadata.Partitions() == 0 &&
		len(metadata.Nodes()) < 5 {
		return false
	}
	return len(members.Voters) >= max(3, metadata.VotersWanted()) && !members.Changing()
}

// reportWaiting tells /readyz what this node waits for. A new cluster that lacks voters opens its
// ports after a while, so that pulsectl can explain the problem, but is not ready until it has them
// or is in use.
func (m *member) reportWaiting() {
	if m.founding && m.admin.ready && (m.hasVoters() || m.admin.metadata.Partitions() > 0) {
		m.founding = false
	}
	reason := ""
	if !m.admin.ready && !m.registered() || m.founding {
		reason = m.waitsFor()
	}
	if reason != m.waiting {
		m.waiting = reason
		m.admin.machine.Options.Cluster.Probes.SetWaiting(reason)
	}
}

// diskStalled reports whether a write to the metadata log has been waiting for too long.
func (m *member) diskStalled() bool {
	return m.written.Len() > 0 &&
		m.admin.machine.Now-(*m.written.Front()).queuedAt >= int64(staleAfter)
}

// hearsController reports whether this node is the controller, or has heard from it since the last
// call.
func (m *member) hearsController() bool {
	before := m.leaderMessages
	m.leaderMessages = m.group.LeaderMessages()
	return m.leaderMessages != before || m.group.Status().Leader == m.admin.machine.Options.Rules.Node
}

// checkStale tells the reactors and the log when this node loses or regains touch with the cluster.
func (m *member) checkStale() {
	machine, reason := m.admin.machine, ""
	if !m.admin.ready || m.hearsController() {
		m.controllerAt = machine.Now
	}
	if m.diskStalled() {
		reason = staleDisk
	} else if machine.Now-m.controllerAt >= int64(staleAfter) {
		reason = staleCluster
	}
	if reason == m.stale {
		return
	}
	m.stale = reason
	machine.Ports.SetStale(reason)
	if reason == "" {
		machine.Ports.Log.Info("this node has regained contact with the cluster")
		return
	}
	machine.Ports.Log.Warn("this node has lost contact with the cluster and reports that it is not ready",
		"reason", reason)
}
