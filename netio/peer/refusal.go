package peer

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// admissionTicks is how long this node waits for another member to admit it after a peer first
	// refuses its data directory. See mayBeReplacement.
	admissionTicks = 30

	// warnTicks is how often the same refusal is logged. The peers redial every second.
	warnTicks = 600
)

// handleRefusal handles the refusal that ended a control connection. A refusal shuts down a cluster
// member only if it comes from the same cluster, because any other process at that address knows
// nothing about this node's data.
func (r *Router) handleRefusal(refusal *link.Refusal) {
	var verdict mail.MessageKind
	switch refusal.Reason {
	case link.ReasonCluster:
	case link.ReasonDuplicateID, link.ReasonLevels:
		if r.cluster == (link.ClusterID{}) {
			verdict = mail.MessageRefused
		}
	case link.ReasonDirectoryID:
		if refusal.Remote && r.mayBeReplacement() {
			return
		}
		verdict = mail.MessageRefused
	case link.ReasonOldCopy, link.ReasonRetired:
		verdict = mail.MessageExpelled
	default:
		return
	}
	switch {
	case refusal.Remote && verdict != 0:
		r.notifyMetadata(&mail.Message{Kind: verdict, Body: []byte(refusal.Text)})
	case r.warned[refusal.Text] || len(r.warned) >= link.NodesMax:
	case refusal.Remote:
		r.warned[refusal.Text] = true
		r.log.Warn("another node refused a connection", "reason", refusal.Text)
	default:
		r.warned[refusal.Text] = true
		r.log.Warn("refused a connection with another node", "reason", refusal.Text)
	}
}

// mayBeReplacement reports whether a refusal of this node's data directory may be out of date. If
// this directory replaces an earlier one, the refusing node may not have heard of the replacement
// yet. That is possible if another member has admitted this node, or if admissionTicks have not
// passed since the first refusal.
func (r *Router) mayBeReplacement() bool {
	r.admissionDeadline = cmp.Or(r.admissionDeadline, r.ticks+admissionTicks)
	return r.ticks < r.admissionDeadline || slices.ContainsFunc(r.open, func(c *link.Session) bool {
		return (c.Dialed() || len(r.seeds) == 0) && c.Peer().Epoch > 0
	})
}
