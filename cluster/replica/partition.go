package replica

import "github.com/pulsemq/pulsemq/core"

// Slot is a partition's place in a replicator. It is used again when the partition is gone.
type Slot uint32

// partition is one replica with its log, as the replicator drives them. What each entry touches
// comes first.
type partition struct {
	id  core.PartitionID // 0: the slot is free
	log Log
	// Deliveries that wait for this log, by place in Replicator.waits, plus 1.
	firstWait, lastWait int32
	shown               core.Index // the commit index that the owner knows
	kept                Promise    // durable

	dirty   bool // in Replicator.dirty
	synced  bool // its topic asks for syncs: others do not wait for those of its batches
	refused bool // an entry, and has said so: what is under way behind it is dropped in silence
	told    bool // the owner knows that it leads
	opened  bool // the entry that opens the epoch which it leads is in the log
	held    bool // the owner knows that a majority holds that entry
	copying bool // of a newer log, before it opens
	news    newsState
	asks    askState
	// askAgain: one more round of confirmations is wanted, after the one that runs.
	askAgain bool

	State
	// lagsSince is since when it has lacked what its leader calls committed, monotonic; 0: not.
	lagsSince int64
	leader    answerTo    // that waits for an answer
	stored    *Replicated // log, when it is one of the storage engine: others cannot be copied
	fill      *fill       // nil: no copy is to take its place

	// setAsideIn is the last epoch whose log contradicted this synced replica; 0 if none does.
	setAsideIn core.Term

	// What was not durable at the last look, and for how many looks that has been so.
	undurable    core.Index
	stalledLooks uint8

	// Of a leader.
	closed   Position // the last entry that may be sent: what lies behind gathers still
	openedAt int64    // monotonic
	newsTold core.Index
	others   []follower
	round    uint32 // of confirmations, that runs or ran last
	// suspectLooks is for how many looks it would have opened its epoch, if suspects counted.
	suspectLooks uint32
}

// newsState: a partition without entries tells its followers what was committed at the second tick.
type newsState uint8

const (
	newsNone newsState = iota
	newsListed
	newsDue
)

type askState uint8

const (
	askNone askState = iota
	askListed
	askSent
)

// answerTo is a leader that waits for an answer.
type answerTo struct {
	contact *contact
	owed    bool
}

// follower is what a leader does for another replica.
type follower struct {
	node core.NodeID
	to   *contact // its shard; nil while there is no link
	mode mode
	// stream counts what was begun to be sent. Acks of an earlier one do not count: the follower
	// may have refused what they are for.
	stream uint32
	first  bool // the next entry begins the stream
	next   core.Index
	// uninformed: it has to be told what is committed and, as it may be suspect, where this log
	// ends.
	uninformed bool
	// Its last answer, and where its log parted from this one then. The flags count while an epoch
	// is opened; parted is false when this log has changed since.
	answered, parted bool
	answer           Answer
	part             core.Index

	last         Position // where it has said that its log ends
	copiesUntil  int64    // monotonic; it has asked for a piece lately
	wants        want     // a piece that waits for the copy rate; partition 0: none
	damagedUntil int64    // monotonic; it has reported damage lately

	// noRoomAt is the entry that it has refused for lack of disk space, which counts until
	// noRoomUntil (monotonic).
	noRoomAt    core.Index
	noRoomUntil int64

	progress
}

type mode uint8

const (
	silent  mode = iota // it has not said where its log ends
	streams             // gets each entry as it is closed
	behind              // waits for its turn to be read for
	reads               // entries for it are being read
	lacks               // needs entries that are gone
)

// other is the place of a node in others; -1: it does not count.
func (p *partition) other(node core.NodeID) int {
	for i := range p.others {
		if p.others[i].node == node {
			return i
		}
	}
	return -1
}

// leading says that it may append and send entries.
func (p *partition) leading() bool { return p.opened && p.role == leads }
