package replica

import "github.com/pulsemq/pulsemq/core"

// Slot is a partition's index in a replicator. It is reused after the partition is removed.
type Slot uint32

// partition is the replicator's state for one replica and its log. The fields used for every entry
// come first.
type partition struct {
	id  core.PartitionID // 0: the slot is free
	log Log
	// firstWait and lastWait are the head and tail of a linked list. It holds the received batches
	// that are waiting for this log to become durable. Each field is an index into
	// Replicator.waits, plus 1.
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
	// distrusted is set if the replica started as a suspect only because its data directory is a copy.
	distrusted bool
	// leaving is set while a follower is about to move to another shard.
	leaving bool

	State
	// lagsSince is the monotonic time when this replica fell behind the leader's commit index, or
	// 0.
	lagsSince  int64
	leader     leaderRef   // the leader that gets its responses
	rejectedTo *peer       // the shard that was told of the rejection, while rejected is set
	stored     *Replicated // log, if it is a storage engine log; only those can be copied
	logCopy    *logCopy    // the copy that will replace the log, or nil

	// setAsideIn is nonzero while this replica refuses to follow the leader, because the leader's
	// log contradicts entries that the replica has committed and fsynced. It is the last epoch in
	// which that happened. See replaceDiverged.
	setAsideIn core.Term
	// setAsideReported is set once this process has told the owner that.
	setAsideReported bool
	// divergedAt is the offset at which the leader's log was last found to contradict this one.
	divergedAt core.Offset

	awaitsSuccessor bool // see AwaitSuccessor
	replaced        bool // a follower has rejected this leader, which must resign when that wait ends

	// Leader state.
	closed       Position // the last entry that may be sent; later ones are still being batched
	openedAt     int64    // monotonic
	sentCommit   core.Index
	followers    []follower
	confirmRound uint32 // the current or last confirmation round
	// suspectChecks counts the periodic checks at which this new leader lacked a majority only
	// because it ignores promises from replicas that may have lost entries (suspects).
	suspectChecks uint32
	// restartChecks counts the periodic checks at which this new leader had a majority, but waited
	// for the remaining replicas because some had just restarted. See restart.go.
	restartChecks uint8
	// baseReduced is a copy of LeaderAssignment.BaseReduced for the epoch that this replica leads.
	baseReduced bool
	own         OwnEntries
	// backlogEnd is the last entry that followers should store on a full disk, or 0. earlyStart is the
	// log start of a trim that waits for them, or 0. See checkBacklog.
	backlogEnd core.Index
	earlyStart core.Offset
}

// commitNoticeState tracks a commit index that the followers have not been sent yet. The index
// normally travels with the next entry. If there is no entry within two ticks, it is sent alone.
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

// leaderRef identifies a follower's leader, and records whether the follower owes it a response.
type leaderRef struct {
	peer        *peer
	responseDue bool
}

// follower is a leader's state for another replica.
type follower struct {
	node  core.NodeID
	peer  *peer // its shard; nil while there is no link
	state followerState
	// shard is the one that the follower has last named, if shardKnown is set.
	shard      core.ShardID
	shardKnown bool
	// The stream field numbers the current unbroken run of entries sent to the follower. Acks from
	// an earlier run are ignored, because the follower may have rejected those entries.
	stream uint32
	first  bool // the next entry begins the stream
	next   core.Index
	// needsCommitNotice is set if the follower must be sent the commit index. The notice also
	// carries the leader's log end, so that a follower that may have lost entries knows how far it
	// has to catch up.
	needsCommitNotice bool
	// These fields hold the follower's last response, and the index up to which its log matched the
	// leader's at that time. The three booleans are used only while an epoch is opening.
	// commonKnown is false if the leader's log has changed since the response.
	responded, commonKnown bool
	restarted              bool
	response               Response
	commonIndex            core.Index

	unopened       bool        // it has reported that it is too corrupt to open
	last           Position    // its reported log end
	copyingUntil   int64       // monotonic; it requested a piece recently
	copy           *copySource // nil unless it is copying
	corruptUntil   int64       // monotonic; it reported corruption recently
	stateLostUntil int64       // monotonic; it reported lost state recently

	losses      *followerLosses // nil until a move asks for them
	failedReads failedReads

	// noRoomAt is the entry that the follower rejected for lack of disk space. The rejection expires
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
