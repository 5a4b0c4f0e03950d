package shard

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/controller"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// What a shard tells the controller, and what it is told. A report is repeated at every tick until
// the metadata show its outcome, so none is lost with a message or a controller.

// yieldMax is how long a leader takes nothing new while its heir is not appointed.
const yieldMax = int64(700 * time.Millisecond)

// tick says whether the replica still waits for something.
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

// report tells what the controller has to do about the replica, if anything.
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

// filled says that the planned voters could take over.
func (r *localReplica) filled() bool {
	target := r.appointment.Target[:r.appointment.Target.Count()]
	return r.serving != nil && r.appointment.Active && len(target) > 0 &&
		!slices.ContainsFunc(target, func(node core.NodeID) bool { return !r.log.InSync(node) })
}

// position tells the controller what the replica has.
func (r *localReplica) position() controller.Note {
	state, last := r.log.State(), r.log.Last()
	return controller.Note{Kind: controller.NotePosition, Partition: r.applied.ID,
		// A single broker has raised its log's term without a promise.
		Epoch: core.LeaderEpoch(max(state.Promise.Epoch, r.applied.Log.Term())),
		Term:  last.Term, Index: last.Index, InOffice: r.log.InOffice(),
		Suspect: state.Suspect || r.damaged()}
}

// mayYieldTo says whether a node could lead instead of this one without a pause.
func (r *localReplica) mayYieldTo(node core.NodeID) bool {
	return r.log != nil && r.log.State().Leads() && node != r.appointment.Leader &&
		r.appointment.Voters.Has(node) && r.log.InSync(node) && !r.log.Copies(node)
}

// yield takes nothing new until another voter has everything and is appointed.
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

// sendReport gives the turn's notes to this node's member of the metadata group, who knows where
// the controller is.
func (s *replicas) sendReport() {
	if len(s.notes) == 0 {
		return
	}
	m := s.machine
	m.Tell(&mail.Message{Kind: mail.MessageReplicaReport, From: m.Address(),
		To: m.LocalAddress(core.MetadataPartition), Body: s.notes})
	s.notes = nil // the message keeps them
}

// ordered does what the controller asks for.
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

// HandOver asks that other nodes lead what this shard leads, since the process is about to stop. It
// says whether nothing is left that another node could take.
func (m *Machine) HandOver() bool {
	s := m.replicas
	if s == nil {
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
