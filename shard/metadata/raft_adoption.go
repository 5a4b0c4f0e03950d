package metadata

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/controller"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A node on a copied data directory asks the controller to accept it, and is not ready until it has a
// response. An operator who waits for each node therefore never stops the last accepted one. Only a controller
// that is not a copy itself accepts, so a cluster of copies stays one. See ADR 24.

// adoption is a node's state for having its copied data directory accepted.
type adoption struct {
	adoptionAskAt   int64 // monotonic, when to ask next
	adoptionRefused bool
}

// seeksAdoption reports whether this node is a copy that another node, as the controller, could accept.
func (rn *raftNode) seeksAdoption() bool {
	state := rn.service.state
	return rn.service.remote.copied() && state.Remote().Mode == cluster.RemoteActive &&
		rn.registered() &&
		rn.group.Status().Leader != rn.shard.Options.Rules.Node
}

// awaitsAdoption reports whether startup waits for the controller's response.
func (rn *raftNode) awaitsAdoption() bool {
	return !rn.service.started && !rn.adoptionRefused && rn.seeksAdoption()
}

// askForAdoption keeps asking after a refusal, because the next controller may accept.
func (rn *raftNode) askForAdoption() {
	if rn.seeksAdoption() && rn.shard.Now >= rn.adoptionAskAt {
		rn.adoptionAskAt = rn.shard.Now + int64(tickInterval)
		rn.forwardReport(controller.Report{Kind: controller.ReportIsCopy}.Append(nil))
	}
}

// respondToCopy runs on the controller.
func (rn *raftNode) respondToCopy(from core.NodeID) {
	kind := controller.ReportCopyRefused
	if rn.service.remote.mayAcceptCopy() {
		kind = controller.ReportCopyAccepted
	}
	rn.shard.SendMessage(&mail.Message{Kind: mail.MessageReplicaReport, From: rn.shard.Address(),
		To: rn.shard.AddressAt(from, core.MetadataPartition), Body: controller.Report{Kind: kind}.Append(nil)})
}

// handleAdoptionReport handles a copy's request or the controller's response. It returns false for other reports.
func (rn *raftNode) handleAdoptionReport(r *mail.Message) bool {
	if len(r.Body) == 0 {
		return false
	}
	switch kind := controller.ReportKind(r.Body[0]); kind {
	case controller.ReportIsCopy:
		if rn.leaderTerm() != 0 {
			rn.respondToCopy(r.From.Node)
		}
	case controller.ReportCopyAccepted, controller.ReportCopyRefused:
		if rn.group == nil || r.From.Node != rn.group.Status().Leader || !rn.seeksAdoption() {
			break
		}
		if rn.adoptionRefused = kind == controller.ReportCopyRefused; !rn.adoptionRefused {
			rn.service.remote.adopt()
		}
	default:
		return false
	}
	return true
}
