package controller

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

// NoteKind is the type of a note. The numbers are on the wire and never reused. Unknown kinds are
// ignored.
type NoteKind uint8

// Notes from shards to the controller, repeated until the metadata shows the outcome.
const (
	// NoteResigned: this node was appointed to Epoch and does not lead it.
	NoteResigned NoteKind = 1 + iota
	// NoteActive: a majority of the voters holds the first entry of Epoch.
	NoteActive
	// NoteCaughtUp: the planned voters are in sync.
	NoteCaughtUp
	// NoteTransferReady: the leader of Epoch accepts no more writes, and Node has its whole log.
	NoteTransferReady
	// NoteUnfit: this node is shutting down, or its disk is full or stalled. The note is not about
	// a particular partition.
	NoteUnfit
	// NotePosition is the response to NotePositionRequest. Its Epoch is the newest epoch that the
	// replica knows of.
	NotePosition
	// NoteAbsent is the response to NotePositionRequest if the node has no replica that could lead.
	NoteAbsent
	// NoteClockSkewed: this node's clock is far from the others'. It names no partition.
	NoteClockSkewed
)

// Notes from the controller to shards.
const (
	// NotePositionRequest asks where a replica's log ends.
	NotePositionRequest NoteKind = 64 + iota
	// NoteTransfer asks the leader of Epoch to transfer leadership to Node.
	NoteTransfer
)

// Note is an item about one partition, sent between the controller and a shard. A message is a list
// of notes. Integers are big-endian.
//
//	kind u8 | flags u8 (1 suspect, 2 leads or opens) | partition u64 | epoch u32 | node u32
//	| term u32 | index u64
type Note struct {
	Kind      NoteKind
	Partition core.PartitionID
	Epoch     core.LeaderEpoch
	Node      core.NodeID

	// Set for NotePosition, with the same meaning as in Position.
	Term                  core.Term
	Index                 core.Index
	Suspect, LeadsOrOpens bool
}

const (
	noteBytes = 30

	noteSuspect      = 1
	noteLeadsOrOpens = 2
)

// Append appends the note to a message.
func (n Note) Append(b []byte) []byte {
	flags := byte(0)
	if n.Suspect {
		flags |= noteSuspect
	}
	if n.LeadsOrOpens {
		flags |= noteLeadsOrOpens
	}
	b = binary.BigEndian.AppendUint64(append(b, byte(n.Kind), flags), uint64(n.Partition))
	b = binary.BigEndian.AppendUint32(b, uint32(n.Epoch))
	b = binary.BigEndian.AppendUint32(b, uint32(n.Node))
	b = binary.BigEndian.AppendUint32(b, uint32(n.Term))
	return binary.BigEndian.AppendUint64(b, uint64(n.Index))
}

// ParseNotes reads a message.
func ParseNotes(b []byte) ([]Note, error) {
	if len(b)%noteBytes != 0 {
		return nil, fmt.Errorf("malformed controller message: its length (%d bytes) must be a multiple of %d", len(b), noteBytes)
	}
	notes := make([]Note, 0, len(b)/noteBytes)
	for ; len(b) > 0; b = b[noteBytes:] {
		notes = append(notes, Note{
			Kind: NoteKind(b[0]), Suspect: b[1]&noteSuspect != 0, LeadsOrOpens: b[1]&noteLeadsOrOpens != 0,
			Partition: core.PartitionID(binary.BigEndian.Uint64(b[2:])),
			Epoch:     core.LeaderEpoch(binary.BigEndian.Uint32(b[10:])),
			Node:      core.NodeID(binary.BigEndian.Uint32(b[14:])),
			Term:      core.Term(binary.BigEndian.Uint32(b[18:])),
			Index:     core.Index(binary.BigEndian.Uint64(b[22:])),
		})
	}
	return notes, nil
}

// HandleNotes handles the notes from a node's shard.
func (c *Controller) HandleNotes(from core.NodeID, notes []Note, now int64) {
	for _, n := range notes {
		epoch := Epoch{Partition: n.Partition, Epoch: n.Epoch}
		switch n.Kind {
		case NoteResigned:
			c.Resigned([]Epoch{epoch})
		case NoteActive:
			c.Active([]Epoch{epoch})
		case NoteCaughtUp:
			c.CaughtUp([]Epoch{epoch})
		case NoteTransferReady:
			c.TransfersReady([]Transfer{{epoch, n.Node}})
		case NoteUnfit:
			c.markUnfit(from, now)
		case NoteClockSkewed:
			c.markClockSkewed(from, now)
		case NotePosition:
			c.election.answer(from, n.Partition, &Position{Partition: n.Partition,
				Promised: n.Epoch, Term: n.Term, Index: n.Index, Suspect: n.Suspect,
				LeadsOrOpens: n.LeadsOrOpens})
		case NoteAbsent:
			c.election.answer(from, n.Partition, nil)
		}
	}
}
