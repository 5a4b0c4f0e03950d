package shard

import "time"

const (
	// votersWaitMax is how long the nodes of a new cluster wait for it to have three voters before
	// they serve anyway.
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

// readiness tracks whether this node should take clients.
type readiness struct {
	votersBy     int64  // monotonic, until when startup waits for voters; 0 if it does not
	controllerAt int64  // monotonic, when the node last knew a controller
	stale        string // why the metadata may be out of date, or ""
}

// expectVoters makes a new node with three or more seeds wait until the cluster can survive the
// loss of a node.
func (m *member) expectVoters() {
	if machine := m.admin.machine; machine.Options.Cluster.Seeds >= 3 {
		m.votersBy = machine.Now + int64(votersWaitMax)
	}
}

// mayServe reports whether startup is complete, as far as the cluster is concerned.
func (m *member) mayServe() bool {
	if !m.registered() {
		return false
	}
	if members := m.group.Members(); len(members.Voters) >= 3 && !members.Changing() ||
		m.admin.machine.Now >= m.votersBy {
		m.votersBy = 0
	}
	return m.votersBy == 0
}

// diskStalled reports whether a write to the metadata log has been waiting for too long.
func (m *member) diskStalled() bool {
	return m.written.Len() > 0 &&
		m.admin.machine.Now-(*m.written.Front()).queuedAt >= int64(staleAfter)
}

// checkStale tells the reactors and the log when this node loses or regains touch with the cluster.
func (m *member) checkStale() {
	machine, reason := m.admin.machine, ""
	if !m.admin.ready || m.group.Status().Leader != 0 {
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
