package peer

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// admissionTicks is how long to wait after the first refusal for other nodes to admit this one.
	admissionTicks = 30

	// warnTicks is how often the same refusal is logged. The peers redial every second.
	warnTicks = 600
)

// refused handles the refusal that ended a control connection. Only a node of the same cluster can
// stop a member, because any other process at that address knows nothing about this node's data.
func (r *Router) refused(why *link.Refusal) {
	var verdict mail.MessageKind
	switch why.Reason {
	case link.ReasonCluster:
	case link.ReasonNumber, link.ReasonLevels:
		if r.cluster == (link.ClusterID{}) {
			verdict = mail.MessageRefused
		}
	case link.ReasonIncarnation:
		if why.Theirs && r.mayBeReplacement() {
			return
		}
		verdict = mail.MessageRefused
	case link.ReasonStart, link.ReasonRetired:
		verdict = mail.MessageExpelled
	default:
		return
	}
	switch {
	case why.Theirs && verdict != 0:
		r.tell(&mail.Message{Kind: verdict, Body: []byte(why.Text)})
	case r.warned[why.Text] || len(r.warned) >= link.NodesMax:
	case why.Theirs:
		r.warned[why.Text] = true
		r.log.Warn("another node refused a connection", "reason", why.Text)
	default:
		r.warned[why.Text] = true
		r.log.Warn("refused a connection with another node", "reason", why.Text)
	}
}

// mayBeReplacement reports whether the node that refuses this data directory may not know yet that
// the previous one was retired. That is possible if another member admits it, or still might.
func (r *Router) mayBeReplacement() bool {
	r.admittedBy = cmp.Or(r.admittedBy, r.ticks+admissionTicks)
	return r.ticks < r.admittedBy || slices.ContainsFunc(r.open, func(c *connection) bool {
		return (c.Dialed() || len(r.seeds) == 0) && c.Peer().Epoch > 0
	})
}
