package replica

import "github.com/pulsemq/pulsemq/core"

// Slot is a partition's index in a replicator. It is reused after the partition is removed.
type Slot uint32

// partition is the replicator's state for one replica and its log. The fields used for every entry
// come first.
type partition struct {
	id  core.PartitionID // 0: the slot is free
	log Log
	// The ends of the list of received batches that wait for this log to become durable. Each is an
	// index into Replicator.waits, plus 1.
	firstWait, lastWait int32
	reportedCommit      core.Index // the commit index last reported to the owner
	savedPromise        Promise    // durable

	dirty          bool // in Replicator.dirty
	synced         bool // its topic uses fsync; batched separately so that other topics don't wait
	rejected       bool // it rejected an entry, so later ones in flight are dropped silently
	leaderReported bool // the owner knows that it leads
	opened         bool // the first entry of the epoch that it leads is in the log
	activeReported bool // the owner knows that a majority has that entry
	fetchingTail   bool // fetching a newer log's tail before opening the epoch
	commitNotice   commitNoticeState
	confirmState   confirmState
	// confirmAgain requests another confirmation round after the current one.
	confirmAgain bool
	// restarted is set from startup until the replica has caught up with a leader. See restart.go.
	restarted bool

	State
	// lagsSince is the monotonic time when this replica fell behind the leader's commit index, or
	// 0.
	lagsSince int64
	leader    leaderRef   // the leader that gets its responses
	stored    *Replicated // log, if it is a storage engine log; only those can be copied
	logCopy   *logCopy    // the copy that will replace the log, or nil

	// setAsideIn is the last epoch in which the leader's log contradicted this fsynced replica's
	// committed entries, or 0 if there is no conflict. See replaceDiverged.
	setAsideIn core.Term

	// The index that was waiting to become durable at the last check, and for how many checks.
	awaitedIndex  core.Index
	stalledChecks uint8

	// Leader state.
	closed       Position // the last entry that may be sent; later ones are still being batched
	openedAt     int64    // monotonic
	sentCommit   core.Index
	followers    []follower
	confirmRound uint32 // the current or last confirmation round
	// suspectChecks counts the periodic checks at which the epoch could have opened if promises
	// from suspect replicas had been accepted.
	suspectChecks uint32
	// restartChecks counts the checks at which the epoch waited for the rest of the base.
	restartChecks uint8
	// baseReduced is Appointment.BaseReduced of the epoch that it leads.
	baseReduced bool
	// The uncommitted field is set when this leader resigns in order to discard entries. It is the
	// position of the first entry that the leader could not commit.
	uncommitted Position
}

// commitNoticeState tracks an unsent commit index. If no entry carries it, it is sent at the second
// tick.
type commitNoticeState uint8

const (
	commitNoticeNone commitNoticeState = iota
	commitNoticeQueued
	commitNoticeDue
)

type confirmState uint8

const (
	confirmNone confirmState = iota
	confirmQueued
	confirmSent
)

// leaderRef is a follower's leader, and whether it is owed a response.
type leaderRef struct {
	peer      *peer
	answerDue bool
}

// follower is a leader's state for another replica.
type follower struct {
	node  core.NodeID
	peer  *peer // its shard; nil while there is no link
	state followerState
	// stream identifies the current sequence of sends. Acks from an earlier stream are ignored,
	// because the follower may have rejected those entries.
	stream uint32
	first  bool // the next entry begins the stream
	next   core.Index
	// needsCommitNotice means that the follower must be sent the commit index. It also gets the log
	// end, which it needs if it is suspect.
	needsCommitNotice bool
	// The follower's last response, and where its log diverged from the leader's at that time. The
	// flags apply while an epoch is opening. commonKnown is false if the leader's log has changed
	// since the response.
	answered, commonKnown bool
	restarted             bool
	answer                Answer
	commonIndex           core.Index

	last             Position     // its reported log end
	copyingUntil     int64        // monotonic; it requested a piece recently
	throttledRequest pieceRequest // a request held by the rate limit; none if partition is 0
	corruptUntil     int64        // monotonic; it reported corruption recently

	// noRoomAt is the entry that the follower refused for lack of disk space. The refusal expires
	// at the monotonic time noRoomUntil.
	noRoomAt    core.Index
	noRoomUntil int64

	progress
}

type followerState uint8

const (
	stateProbe     followerState = iota // has not reported its log end
	stateReplicate                      // gets each entry as it is closed
	stateCatchUp                        // is queued for a catch-up read
	stateReading                        // has a catch-up read in progress
	stateNeedsCopy                      // needs entries that are gone
)

// followerIndex returns a node's index in followers, or -1.
func (p *partition) followerIndex(node core.NodeID) int {
	for i := range p.followers {
		if p.followers[i].node == node {
			return i
		}
	}
	return -1
}

// leading reports whether the replica may append and send entries.
func (p *partition) leading() bool { return p.opened && p.role == roleLeader }
