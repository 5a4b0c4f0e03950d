package shard

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/controller"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file handles a shard's reports to the controller and the controller's orders. A report is
// repeated on every tick until the metadata shows its outcome, so it survives a lost message or a
// controller change.

// tick runs the replica's timeouts and reports whether it is still waiting for anything.
func (r *localReplica) tick() bool {
	if r.removed {
		return false
	}
	r.expireTransfer()
	r.drainForNewVoters()
	if r.serving == nil && r.log != nil && (r.lostState() || r.parked.Len() > 0 && !r.paused()) {
		r.advance()
	}
	if r.followerReads != nil && !r.caughtUp() && !r.isReadOnlyLeader() {
		r.stopFollowerReads()
	}
	r.expire(&r.parked)
	r.expire(&r.confirming)
	r.report()
	a := &r.assignment
	return r.watchOwnScrub() || r.followersScrubbing() ||
		r.parked.Len()+r.confirming.Len() > 0 || r.transfer.stage != transferNone || r.followerReads != nil ||
		r.isAssignedLeader() && (r.serving == nil || !a.Active || a.Target.Count() > 0)
}

// report notifies the controller if the replica needs it to act.
func (r *localReplica) report() {
	a := &r.assignment
	report := controller.Report{Partition: r.applied.ID, Epoch: core.LeaderEpoch(a.Epoch)}
	switch {
	case r.resigned:
		report.Kind = controller.ReportResigned
	case r.transfer.stage == transferReady && r.transfer.to != a.Leader:
		report.Kind, report.Node = controller.ReportTransferReady, r.transfer.to
	case r.epochEstablished && !a.Active:
		report.Kind = controller.ReportActive
	case r.transfer.to == a.Leader && r.transfer.waitsForAcks():
		return
	case r.targetsInSync():
		report.Kind = controller.ReportCaughtUp
	default:
		return
	}
	r.replicas.queueReport(report)
}

// targetsInSync reports whether all target replicas of a reassignment are in sync, lack no records and
// could take over.
func (r *localReplica) targetsInSync() bool {
	target := r.assignment.Target[:r.assignment.Target.Count()]
	return r.serving != nil && r.assignment.Active && len(target) > 0 &&
		!slices.ContainsFunc(target, func(node core.NodeID) bool { return !r.log.InSync(node) }) &&
		r.targetsComplete(target)
}

// position describes the replica's log position for the controller.
func (r *localReplica) position() controller.Report {
	state, last := r.log.State(), r.log.Last()
	return controller.Report{Kind: controller.ReportPosition, Partition: r.applied.ID,
		// Take the higher of the log's term and the epoch that this replica voted for. A former
		// standalone broker has raised its term without storing a vote.
		Epoch: core.LeaderEpoch(max(state.Promise.Epoch, r.applied.Log.Term(), r.epochMin)),
		Term:  last.Term, Index: last.Index, LeadsOrOpens: r.log.LeadsOrOpens(),
		Suspect: state.Suspect || r.corrupt()}
}

// queueReport queues a report for the controller.
func (s *replicas) queueReport(n controller.Report) { s.reports = n.Append(s.reports) }

// sendReport passes the turn's reports to this node's metadata service, which forwards them to the
// controller.
func (s *replicas) sendReport() {
	if len(s.reports) == 0 {
		return
	}
	m := s.machine
	m.SendMessage(&mail.Message{Kind: mail.MessageReplicaReport, From: m.Address(),
		To: m.LocalAddress(core.MetadataPartition), Body: s.reports})
	s.reports = nil // the message now owns the buffer
}

// handleCommands carries out the controller's orders.
func (s *replicas) handleCommands(message *mail.Message) {
	reports, err := controller.ParseReports(message.Body)
	if err != nil {
		s.machine.Ports.Log.Warn("received an invalid message from another node", "node", int(message.From.Node),
			"error", err)
	}
	elsewhere := map[mail.Address][]byte{}
	for _, n := range reports {
		r := s.byID[n.Partition]
		switch {
		case s.machine.Elsewhere(n.Partition):
			s.machine.mover.passOn(n, elsewhere)
		case n.Kind == controller.ReportTransfer && r != nil:
			if s.ineligible() || r.log != nil && !r.awaitsRepair(n.Node) {
				r.transferLeadership(n.Epoch, n.Node, n.Forced)
			} else if r.log != nil && r.declinedEpoch != r.assignment.Epoch {
				r.declinedEpoch = r.assignment.Epoch
				s.machine.Ports.Log.Warn("cannot transfer leadership to a replica until it is repaired",
					"topic", r.applied.Topic.Name, "partition", int(r.applied.Number), "node", int(n.Node))
			}
		case n.Kind == controller.ReportProposed && r != nil:
			r.expectToLead(core.Term(n.Epoch))
		case n.Kind != controller.ReportPositionRequest:
		case r == nil || r.log == nil || r.applied.replayErr != nil:
			s.queueReport(controller.Report{Kind: controller.ReportAbsent, Partition: n.Partition})
		default:
			s.queueReport(r.position())
		}
	}
	s.sendCommands(elsewhere)
}

// sendCommands sends each shard its commands, in a fixed order.
func (s *replicas) sendCommands(commands map[mail.Address][]byte) {
	if len(commands) == 0 {
		return
	}
	byAddress := func(a, b mail.Address) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Shard, b.Shard)) }
	for _, to := range slices.SortedFunc(maps.Keys(commands), byAddress) {
		s.machine.SendMessage(&mail.Message{Kind: mail.MessageReplicaCommand, From: s.machine.Address(), To: to,
			Body: commands[to]})
	}
}
