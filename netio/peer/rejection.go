package peer

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// admissionTicks is how long this node waits for another member to admit it after a peer first
	// rejects its data directory. See mayBeReplacement.
	admissionTicks = 30

	// warnTicks is how often the same rejection is logged. The peers redial every second.
	warnTicks = 600
)

// handleRejection handles the rejection that ended a control connection. A rejection shuts down a
// cluster member only if it comes from the same cluster, because any other process at that address
// knows nothing about this node's data.
func (r *Router) handleRejection(rejection *link.Rejection) {
	var verdict mail.MessageKind
	switch rejection.Reason {
	case link.ReasonCluster:
	case link.ReasonDuplicateID, link.ReasonLevels:
		if r.cluster == (link.ClusterID{}) {
			verdict = mail.MessageRejected
		}
	case link.ReasonDirectoryID:
		if rejection.Remote && r.mayBeReplacement() {
			return
		}
		verdict = mail.MessageRejected
	case link.ReasonOldCopy:
		verdict = mail.MessageExpelled
	case link.ReasonRetired:
		verdict = mail.MessageRetired
	default:
		return
	}
	switch {
	case rejection.Remote && verdict != 0:
		r.notifyMetadata(&mail.Message{Kind: verdict, Body: []byte(rejection.Text)})
	case r.warned[rejection.Text] || len(r.warned) >= link.NodesMax:
	case rejection.Remote:
		r.warned[rejection.Text] = true
		r.log.Warn("another node refused a connection", "reason", rejection.Text)
	default:
		r.warned[rejection.Text] = true
		r.log.Warn("refused a connection with another node", "reason", rejection.Text)
	}
}

// mayBeReplacement reports whether a rejection of this node's data directory may be out of date. If
// this directory replaces an earlier one, the rejecting node may not have heard of the replacement
// yet. That is possible if another member has admitted this node, or if admissionTicks have not
// passed since the first rejection.
func (r *Router) mayBeReplacement() bool {
	r.admissionDeadline = cmp.Or(r.admissionDeadline, r.ticks+admissionTicks)
	return r.ticks < r.admissionDeadline || slices.ContainsFunc(r.open, func(c *link.Session) bool {
		return (c.Dialed() || len(r.seeds) == 0) && c.Peer().Epoch > 0
	})
}

// checkSecondCluster shuts down a cluster of one if another cluster of the same name has a member with
// this node's ID and address. This node is then that member. It has lost its data directory, and has
// bootstrapped a cluster because it had no seeds to ask.
func (r *Router) checkSecondCluster(s *link.Session, rejection *link.Rejection) {
	peer := s.Peer()
	if r.options.OnSecondCluster == nil ||
		rejection.Reason != link.ReasonCluster || rejection.Remote || peer.To != r.options.Node ||
		peer.Name != r.options.ClusterName || len(r.seeds) > 1 || len(r.view.Brokers()) != 1 {
		return
	}
	reason := fmt.Sprintf(
		"node %d of cluster %v expects its own node %d at this address, but this node has bootstrapped a second cluster, %v. If the clusters are unrelated, give this one a different cluster.name. If this node lost its disk and should rejoin, move this data directory away, set the full cluster.seeds, and run pulsectl cluster replace %d",
		peer.Node, peer.Cluster, r.options.Node, r.cluster, r.options.Node)
	if err := r.options.OnSecondCluster(reason); err != nil {
		r.log.Warn("cannot record that this node is a second cluster; don't restart it", "error", err)
	}
	r.notifyMetadata(&mail.Message{Kind: mail.MessageExpelled, Body: []byte(reason)})
}
