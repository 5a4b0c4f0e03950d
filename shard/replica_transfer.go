package shard

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/controller"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue"
)

// This file ends a leader's epoch without failing a request (ADR 15). Replication does not rely on
// any of it: the next epoch begins as it does after a crash.

const (
	// transferTimeout is how long a leader waits for the transferee to catch up, and then how long it
	// holds new requests while it waits for the next epoch.
	transferTimeout = int64(700 * time.Millisecond)

	// drainTimeout is how long a transfer waits for work that needs more than a commit, such as a read
	// from the bucket, or for a pause in the broker's own writes.
	drainTimeout = int64(100 * time.Millisecond)
)

type transferStage uint8

const (
	transferNone       transferStage = iota
	transferCatchingUp               // the leader serves while the transferee fetches its backlog
	transferDraining                 // the leader holds new requests, and finishes those in flight
	transferReady                    // the controller has been asked for the next epoch
)

// leaderTransfer is a leadership transfer in progress.
type leaderTransfer struct {
	stage transferStage
	// to is the transferee. It is the leader itself if the epoch ends because the voters change.
	to         core.NodeID
	forced     bool       // see controller.Report.Forced
	backlogEnd core.Index // the index that the transferee needs in this stage
	since      int64      // monotonic; the start of the timeouts
}

func (t *leaderTransfer) waitsForAcks() bool {
	return t.stage == transferCatchingUp || t.stage == transferDraining
}

// rejects reports whether an RPC must go to the next leader. A drain stops only those that append records,
// because requests in flight may need the others. A handover is passed on when the epoch ends.
func (t *leaderTransfer) rejects(kind mail.MessageKind) bool {
	return t.stage == transferReady && kind != mail.MessageHandover ||
		t.stage == transferDraining && (kind == mail.MessageAppendInternal || kind == mail.MessageRequeue)
}

// canTransferTo reports whether a node could take over leadership without a pause.
func (r *localReplica) canTransferTo(node core.NodeID) bool {
	return r.log != nil && r.log.State().IsLeader() && node != r.assignment.Leader &&
		r.assignment.Voters.Has(node) && r.log.InSync(node) && !r.log.IsCopying(node)
}

// transferLeadership starts a transfer to another voter, if that voter is in sync.
func (r *localReplica) transferLeadership(epoch core.LeaderEpoch, to core.NodeID, forced bool) {
	if r.transfer.stage == transferNone && core.Term(epoch) == r.assignment.Epoch && r.canTransferTo(to) {
		r.startTransfer(to, forced)
	}
}

// drainForNewVoters finishes the requests in flight before a replica move ends the epoch. It does so once
// per epoch, so that a move which the controller can't complete doesn't keep pausing the partition.
func (r *localReplica) drainForNewVoters() {
	if r.transfer.stage == transferNone && r.drainedEpoch != r.assignment.Epoch && r.targetsInSync() {
		r.drainedEpoch = r.assignment.Epoch
		r.startTransfer(r.assignment.Leader, false)
	}
}

func (r *localReplica) startTransfer(to core.NodeID, forced bool) {
	r.transfer = leaderTransfer{stage: transferCatchingUp, to: to, forced: forced,
		backlogEnd: r.log.CommittedOn(r.assignment.Leader), since: r.machine().Now}
	r.replicas.transferring = append(r.replicas.transferring, r)
	r.watch()
}

// advanceTransfers checks the transfers that wait for acks. It runs after the partitions have sent their
// responses.
func (s *replicas) advanceTransfers() {
	var notices map[mail.Address][]byte
	s.transferring = slices.DeleteFunc(s.transferring, func(r *localReplica) bool {
		wasServing := r.transfer.stage == transferCatchingUp
		r.advanceTransfer()
		if wasServing && r.transfer.stage != transferCatchingUp {
			notices = r.appendTransferNotice(notices)
		}
		return !r.transfer.waitsForAcks()
	})
	s.sendCommands(notices)
	s.sendReport()
}

// appendTransferNotice adds the notice that makes the transferee hold requests. The controller sends one too, but
// only with its proposal, and a redirected client can overtake that.
func (r *localReplica) appendTransferNotice(notices map[mail.Address][]byte) map[mail.Address][]byte {
	m := r.machine()
	if r.transfer.to == r.assignment.Leader {
		return notices
	}
	if notices == nil {
		notices = map[mail.Address][]byte{}
	}
	notice := controller.Report{Kind: controller.ReportProposed, Partition: r.applied.ID,
		Epoch: core.LeaderEpoch(r.assignment.Epoch + 1)}
	to := m.AddressAt(r.transfer.to, r.applied.ID)
	notices[to] = notice.Append(notices[to])
	return notices
}

// advanceTransfer moves the transfer to its next stages, as far as possible.
func (r *localReplica) advanceTransfer() {
	t, now := &r.transfer, r.machine().Now
	if t.stage == transferCatchingUp && (t.forced || r.log.CommittedOn(t.to) >= t.backlogEnd) {
		t.since, t.backlogEnd = now, r.applied.Log.LastIndex()
		r.setTransferStage(transferDraining)
	}
	if t.stage != transferDraining {
		return
	}
	has := r.log.CommittedOn(t.to)
	if has >= r.applied.Log.LastIndex() && (r.serving == nil || r.serving.drained()) ||
		has >= t.backlogEnd && now-t.since >= drainTimeout {
		r.setTransferStage(transferReady)
		r.report()
	}
}

// expireTransfer gives up a transfer that has lost its target or has timed out, unless it is forced.
func (r *localReplica) expireTransfer() {
	switch t, now := &r.transfer, r.machine().Now; {
	case t.stage == transferNone:
	case t.to == r.assignment.Leader && !r.targetsInSync(),
		t.to != r.assignment.Leader && t.waitsForAcks() && !t.forced && !r.canTransferTo(t.to):
		r.drainedEpoch = 0
		r.cancelTransfer()
	case now-t.since < transferTimeout:
	case t.forced && t.stage != transferReady && r.canTransferTo(t.to):
		t.since = now
		r.setTransferStage(transferReady)
	default:
		r.cancelTransfer()
	}
}

func (r *localReplica) cancelTransfer() {
	r.setTransferStage(transferNone)
	r.advance()
}

func (r *localReplica) setTransferStage(stage transferStage) {
	r.transfer.stage = stage
	r.log.AwaitSuccessor(stage == transferReady)
	if p := r.serving; p != nil {
		p.Draining = stage >= transferDraining || p.Leaving
		p.Advanced(p.Log) // its parts wind down or resume
	}
}

// drained reports whether the partition could stop serving without failing a write or losing a delivery.
func (p *partition) drained() bool {
	return p.PendingBytes == 0 && p.Commits.Len() == 0 &&
		!slices.ContainsFunc(p.parts, func(part hostedPart) bool {
			d, ok := part.Part.(port.Drainer)
			return ok && !d.Drained()
		})
}

// handOverQueues sends the next leader the queue state that is only in memory, if the epoch ends as planned.
func (r *localReplica) handOverQueues() {
	if p := r.serving; p.Draining && !p.Leaving {
		r.machine().queues.HandOver(&p.Partition, existing[*queue.Partition](&p.partitionState), r.servedEpoch,
			r.replicas.shuttingDown)
	}
}

// adoptHandover passes a former leader's state to the partition. The state waits for a replica that is about to
// serve, because that one may move on before the sender would try again.
func (m *Machine) adoptHandover(msg *mail.Message) {
	adopt := func(p *partition, msg *mail.Message) {
		m.queues.Adopt(&p.Partition, existing[*queue.Partition](&p.partitionState), msg)
	}
	if r := m.replicas.byID[msg.Partition]; r != nil && r.serving == nil && r.paused() {
		r.holdQuery(&r.parked, msg, 0, adopt)
	} else if p := m.addressee(msg, kindData|kindGroups); p != nil {
		adopt(p, msg)
	}
}

// TransferLeaderships asks for this shard's leaderships to move to other nodes before shutdown. It
// returns true once no leadership remains that another node could take over.
func (m *Machine) TransferLeaderships() bool {
	s := m.replicas
	if !m.clustered() {
		return true
	}
	if !s.shuttingDown {
		s.shuttingDown = true
		s.queueReport(controller.Report{Kind: controller.ReportIneligible})
	}
	return !slices.ContainsFunc(s.bySlot, func(r *localReplica) bool {
		return r != nil && (r.isAboutToLead() || slices.ContainsFunc(r.assignment.Voters[:], r.canTransferTo))
	})
}
