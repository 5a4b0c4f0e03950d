package consensus

import "github.com/pulsemq/pulsemq/core"

// Storage keeps the log of the metadata partition.
type Storage interface {
	// Write starts a write and returns immediately. Call Group.Written once it and all earlier
	// writes are durable, but never from within this call.
	Write(w *Write)
}

// Links sends messages to the members on other nodes.
type Links interface {
	// Send sends a message or drops it. The bytes are not modified afterward.
	Send(to core.NodeID, message []byte)
}

// Machine is the replicated state machine. A command or snapshot that it cannot parse comes from a
// newer build. It must then exit the process, because continuing would diverge from the others.
type Machine interface {
	// Apply applies the next committed command. The result goes to Done on the proposing node.
	Apply(at core.Index, command []byte) (result any)
	// Restore replaces the state with a snapshot.
	Restore(state []byte)
	// Snapshot returns the state as of the last applied command.
	Snapshot() []byte
	// Done reports the outcome of a proposal or ReadIndex request made on this node. It must not
	// call the Group.
	Done(token Token, o Outcome)
}

// Token identifies a request to a Group. It is never 0, and this node never reuses it.
type Token uint64

// Verdict is the result of a proposal or ReadIndex request.
type Verdict uint8

const (
	// Unknown means that no result arrived in time. The request may still take effect.
	Unknown Verdict = iota
	// Committed means that the command, or the read index, has been applied here.
	Committed
	// Rejected means that the request did not take effect and never will. It is safe to retry.
	Rejected
)

// Outcome is a verdict with its details.
type Outcome struct {
	Verdict Verdict
	// Index is the command's log index, or the index that a linearizable read must wait for.
	Index core.Index
	// Result is what Machine.Apply returned.
	Result any
}

// EntryKind is the type of an entry. Each is stored as its own kind of frame.
type EntryKind uint8

const (
	// EntryNoop is the empty entry with which a leader begins its term.
	EntryNoop EntryKind = iota
	// EntryCommand holds a proposed command.
	EntryCommand
	// EntryMembers changes the members of the group.
	EntryMembers
)

// Entry is one entry of the metadata log.
type Entry struct {
	Index   core.Index
	Term    core.Term
	Kind    EntryKind
	Payload []byte // read-only
}

// HardState is the state that a member persists in addition to its log.
type HardState struct {
	Term core.Term
	Vote core.NodeID // the node it voted for in Term, or 0
	// Commit is the newest index that was known to be committed.
	Commit core.Index
}

// Snapshot is the state after an entry. It replaces that entry and all earlier ones.
type Snapshot struct {
	Index   core.Index
	Term    core.Term
	Members Members
	State   []byte
}

// Write is data that must be durable before other members are told of it. Storage must persist the
// fields in the order in which they are declared, so that a crash can lose only the later ones.
// Otherwise a member could have a membership change in its log, forget that the previous change was
// committed, and get elected by an outdated set of voters.
type Write struct {
	HardState HardState
	// Snapshot replaces the whole log, unless it is nil.
	Snapshot *Snapshot
	// Entries are consecutive. The log is first truncated to just before them.
	Entries []Entry

	done      bool
	responses []*message
}

// Stored is the state found on disk at startup. It is empty on a node that is about to join.
type Stored struct {
	// Snapshot precedes Entries. Its index is 0 if there is no snapshot.
	Snapshot  Snapshot
	Entries   []Entry
	HardState HardState
}
