package shard

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/controller"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file handles a shard's reports to the controller and the controller's orders. A report is
// repeated on every tick until the metadata shows its outcome, so it survives a lost message or a
// controller change.

// yieldMax is how long a leader pauses new requests while waiting for its heir to be appointed.
const yieldMax = int64(700 * time.Millisecond)

// tick runs the replica's timeouts and reports whether it is still waiting for anything.
func (r *localReplica) tick() bool {
	if r.removed {
		return false
	}
	if r.heir != 0 && r.machine().Now >= r.yieldUntil {
		r.heir, r.yielded = 0, false
		r.advance()
	}
	if !r.keepsUp() {
		r.endReaders()
	}
	r.expire(&r.held)
	r.expire(&r.confirming)
	r.report()
	a := &r.appointment
	return r.watchOwnScrub() || r.followersScrub() ||
		r.held.Len()+r.confirming.Len() > 0 || r.heir != 0 || r.readers != nil ||
		r.appointed() && (r.serving == nil || !a.Active || a.Target.Count() > 0)
}

// report notifies the controller if the replica needs it to act.
func (r *localReplica) report() {
	a := &r.appointment
	note := controller.Note{Partition: r.applied.ID, Epoch: core.LeaderEpoch(a.Epoch), Node: r.heir}
	switch {
	case r.resigned:
		note.Kind = controller.NoteResigned
	case r.yielded:
		note.Kind = controller.NoteYielded
	case r.holds && !a.Active:
		note.Kind = controller.NoteActive
	case r.filled():
		note.Kind = controller.NoteFilled
	default:
		return
	}
	r.replicas.note(note)
}

// filled reports whether all planned voters are in sync and could take over.
func (r *localReplica) filled() bool {
	target := r.appointment.Target[:r.appointment.Target.Count()]
	return r.serving != nil && r.appointment.Active && len(target) > 0 &&
		!slices.ContainsFunc(target, func(node core.NodeID) bool { return !r.log.InSync(node) })
}

// position describes the replica's log position for the controller.
func (r *localReplica) position() controller.Note {
	state, last := r.log.State(), r.log.Last()
	return controller.Note{Kind: controller.NotePosition, Partition: r.applied.ID,
		// A former standalone broker has raised its log's term without a promise.
		Epoch: core.LeaderEpoch(max(state.Promise.Epoch, r.applied.Log.Term())),
		Term:  last.Term, Index: last.Index, InOffice: r.log.InOffice(),
		Suspect: state.Suspect || r.damaged()}
}

// mayYieldTo reports whether a node could take over leadership without a pause.
func (r *localReplica) mayYieldTo(node core.NodeID) bool {
	return r.log != nil && r.log.State().Leads() && node != r.appointment.Leader &&
		r.appointment.Voters.Has(node) && r.log.InSync(node) && !r.log.Copies(node)
}

// yield pauses new requests until another voter has all entries and is appointed leader.
func (r *localReplica) yield(epoch core.LeaderEpoch, to core.NodeID) {
	if r.heir != 0 || core.Term(epoch) != r.appointment.Epoch || !r.mayYieldTo(to) {
		return
	}
	r.heir, r.yieldUntil = to, r.machine().Now+yieldMax
	r.replicas.yielding = append(r.replicas.yielding, r)
	r.watch()
}

// note adds to this turn's report.
func (s *replicas) note(n controller.Note) { s.notes = n.Append(s.notes) }

// sendReport passes the turn's notes to this node's metadata service, which forwards them to the
// controller.
func (s *replicas) sendReport() {
	if len(s.notes) == 0 {
		return
	}
	m := s.machine
	m.Tell(&mail.Message{Kind: mail.MessageReplicaReport, From: m.Address(),
		To: m.LocalAddress(core.MetadataPartition), Body: s.notes})
	s.notes = nil // the message now owns the buffer
}

// ordered carries out the controller's orders.
func (s *replicas) ordered(message *mail.Message) {
	for _, n := range s.machine.parseNotes(message) {
		r := s.byID[n.Partition]
		switch {
		case n.Kind == controller.NoteYield && r != nil:
			r.yield(n.Epoch, n.Node)
		case n.Kind != controller.NoteAsk:
		case r == nil || r.log == nil || r.applied.replayErr != nil:
			s.note(controller.Note{Kind: controller.NoteAbsent, Partition: n.Partition})
		default:
			s.note(r.position())
		}
	}
}

func (m *Machine) parseNotes(message *mail.Message) []controller.Note {
	notes, err := controller.ParseNotes(message.Body)
	if err != nil {
		m.Ports.Log.Warn("received an invalid message from another node", "node",
			int(message.From.Node),
			"error", err)
	}
	return notes
}

// HandOver asks for this shard's leaderships to move to other nodes before shutdown. It reports
// whether none is left that another node could take.
func (m *Machine) HandOver() bool {
	s := m.replicas
	if !m.clustered() {
		return true
	}
	if !s.leaving {
		s.leaving = true
		s.note(controller.Note{Kind: controller.NoteUnfit})
	}
	return !slices.ContainsFunc(s.bySlot, func(r *localReplica) bool {
		return r != nil && slices.ContainsFunc(r.appointment.Voters[:], r.mayYieldTo)
	})
}
