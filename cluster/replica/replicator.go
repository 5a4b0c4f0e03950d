package replica

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Replicator keeps a shard's replicas in sync with those on other nodes. Like the shard, it is a
// state machine without goroutines, locks or a clock, and acts through its ports. In each turn the
// shard passes it events from links, logs and metadata, then the frames that its logs have closed,
// and finally calls Flush before it waits for the disk.
type Replicator struct {
	// Limits may be set before the first Tick.
	Limits Limits

	id    core.NodeID
	ports Ports

	partitions []partition    // by Slot
	idle       []bool         // by Slot
	store      *segment.Store // holds the Replicated logs
	free       []Slot
	slots      map[core.PartitionID]Slot
	dirty      []Slot // to be processed by the next Flush

	unopened map[core.PartitionID]func(core.NodeID, core.Term) // see AwaitReplacement

	nodes      []*peerNode
	flushQueue []*peer
	lastStream uint32 // the newest follower.stream
	linksLost  int
	lost       []core.NodeID // see SetLost

	copies    []*logCopy
	copyQueue core.Queue[*logCopy]
	// copyBudget is the bytes that learners may still be sent. It is negative after an overshoot.
	copyBudget int64
	throttled  core.Queue[followerID] // learners waiting for budget
	// pieceReadBytes is the size of the pieces that are being read for all followers.
	pieceReadBytes int

	waits      pool[wait]
	deliveries pool[delivery]

	scratchBatch    pendingBatch       // scratch space
	scratchResponse response           // scratch space
	header          format.FrameHeader // scratch space

	commitNotices []Slot       // partitions with a commit index not yet sent to followers
	scratchSlots  []Slot       // scratch space
	confirmQueue  []Slot       // partitions waiting to start a confirmation round
	retries       []followerID // followers to ask again at the next tick
	now           int64        // monotonic time of the last Tick
	ticks         int

	peersFullUntil int64 // monotonic; the latest peer.fullUntil
	distrustUntil  int64 // monotonic, or 0; see DistrustUntil
}

// Limits are the operator's settings for replication.
type Limits struct {
	// SuspectTimeout is how long a topic without fsync waits for absent replicas before an unclean
	// election.
	SuspectTimeout time.Duration
	// CopyRate limits reads for learners, in bytes per second.
	CopyRate int64
}

// NewReplicator returns a replicator with no partitions, links or limits.
func NewReplicator(node core.NodeID, ports Ports) *Replicator {
	return &Replicator{id: node, ports: ports, slots: make(map[core.PartitionID]Slot),
		unopened: make(map[core.PartitionID]func(core.NodeID, core.Term)),
		Limits:   Limits{SuspectTimeout: core.DurationUnlimited, CopyRate: int64(core.SizeUnlimited)}}
}

// Options describe a replica at startup.
type Options struct {
	SavedPromise Promise // the promise on disk
	Suspect      bool    // the log may lack entries that it has acknowledged
	Synced       bool    // its topic uses fsync
}

// Add adds a replica whose log has been recovered.
func (r *Replicator) Add(id core.PartitionID, log Log, o Options) Slot {
	_, known := r.slots[id]
	core.Assert(id != 0 && !known, "a partition must have at most one replica per node")
	s := Slot(len(r.partitions))
	if n := len(r.free); n > 0 {
		s, r.free = r.free[n-1], r.free[:n-1]
	} else {
		r.partitions, r.idle = append(r.partitions, partition{}), append(r.idle, false)
	}
	r.slots[id] = s
	p := &r.partitions[s]
	*p = partition{State: NewState(r.id, o.SavedPromise, o.Suspect), id: id, log: log, synced: o.Synced,
		restarted:    o.SavedPromise.Epoch != 0,
		savedPromise: o.SavedPromise, followers: p.followers[:0], dirty: p.dirty,
		commitNotice: p.commitNotice, confirmState: p.confirmState}
	if r.distrustUntil != 0 && p.restarted && !p.Suspect {
		p.Suspect, p.distrusted = true, true
	}
	return s
}

// Remove forgets a replica.
func (r *Replicator) Remove(s Slot) {
	p := &r.partitions[s]
	r.resetEpoch(s, p)
	delete(r.slots, p.id)
	// The slot may still be listed in the replicator's work queues, so keep the flags that record
	// which queues it is in.
	*p = partition{followers: p.followers[:0], dirty: p.dirty,
		commitNotice: p.commitNotice, confirmState: p.confirmState}
	r.free = append(r.free, s)
}

// ApplyLeaderAssignment applies a partition's leader assignment. Call it whenever the leader
// assignment changes.
func (r *Replicator) ApplyLeaderAssignment(s Slot, a LeaderAssignment) {
	p := &r.partitions[s]
	before := p.Promise
	switch {
	case a.Leader == r.id && !a.Active:
		// Only an epoch that is not active yet may be opened. If it is already active, this node
		// opened it earlier, with a data directory that has since been lost.
		if p.AssignLeader(a, p.log) {
			p.baseReduced = a.BaseReduced
		}
	case a.Leader != r.id && a.Epoch > p.Promise.Epoch:
		// Promise the epoch without waiting for the leader's request, which is about to come
		// anyway. If this replica was removed and recreated, the early promise makes it reject the
		// leaders from before its removal.
		p.Fence(a.Epoch, a.Leader, p.log)
	}
	if a.Active {
		p.Activate(a)
		if p.IsOpening() && a.Epoch == p.Promise.Epoch {
			// The epoch became active before this leader could open it. That happens in a forced
			// recovery (cluster/abandon.go). The replicas that the leader is waiting for will never
			// respond, so it resigns.
			p.Resign()
			r.resetEpoch(s, p)
		}
		r.markDirty(s, p) // commits no longer need a majority of the base
	}
	left := p.Leave(a)
	r.promiseChanged(s, p, before)
	switch {
	case left:
		r.ports.Owner.Left(s)
	case p.HasResigned(a):
		r.ports.Owner.Resigned(s, a.Epoch)
	case a.Leader == r.id:
		r.setFollowers(p, &a)
	}
}

// promiseChanged persists a changed promise and ends the previous epoch's work.
func (r *Replicator) promiseChanged(s Slot, p *partition, before Promise) {
	if p.Promise == before {
		return
	}
	r.resetEpoch(s, p)
	// Tell the old leader that it has been replaced. If it is idle and cut off from the metadata,
	// it has no other way to find out, and neither do the consumers waiting on it.
	if c := p.leader.peer; c != nil && c.Node == before.Leader && c.Node != p.Promise.Leader &&
		p.Promise.Leader != 0 {
		r.reportPosition(c, p, responseFenced)
	}
	p.log.SavePromise(p.Promise)
	r.markDirty(s, p)
}

// resetEpoch cancels a partition's work in its epoch and rejects the deliveries waiting for it.
func (r *Replicator) resetEpoch(s Slot, p *partition) {
	if p.leaderReported { // notify now, because the log may be truncated later in this turn
		p.leaderReported = false
		r.ports.Owner.LeadershipChanged(s, false)
	}
	for i := range p.followers {
		p.followers[i].copy = nil // the array is reused, and must not keep a snapshot alive
	}
	p.followers, p.suspectChecks, p.restartChecks = p.followers[:0], 0, 0
	p.awaitsSuccessor, p.replaced = false, false
	p.opened, p.activeReported, p.fetchingTail = false, false, false
	p.rejected, p.confirmAgain, p.leader.responseDue = false, false, false
	if p.confirmState == confirmSent {
		p.confirmState = confirmNone
	}
	r.dropWaits(p)
}

// PromiseSaved reports that a promise is durable.
func (r *Replicator) PromiseSaved(s Slot, saved Promise) {
	p := &r.partitions[s]
	p.savedPromise = saved
	if saved == p.Promise && p.IsOpening() {
		for i := range p.followers {
			r.requestPromise(p, &p.followers[i])
		}
	}
	r.markDirty(s, p)
}

// Advanced reports that more of a log is durable.
func (r *Replicator) Advanced(s Slot) { r.markDirty(s, &r.partitions[s]) }

// LostTail reports that the disk lost entries that were not durable, and the log ends before them.
func (r *Replicator) LostTail(s Slot) {
	p := &r.partitions[s]
	last := p.log.Last().Index
	resigned := p.LostTail(last)
	p.own = OwnEntries{}
	if resigned {
		r.ports.Owner.Resigned(s, p.Promise.Epoch)
	}
	p.reportedCommit = min(p.reportedCommit, last)
	if resigned {
		r.resetEpoch(s, p)
	} else {
		r.dropWaits(p)
		p.leader.responseDue = p.leader.peer != nil
	}
	r.markDirty(s, p)
}

// markDirty marks a partition for the next Flush.
func (r *Replicator) markDirty(s Slot, p *partition) {
	if !p.dirty {
		r.wake(s)
		p.dirty = true
		r.dirty = append(r.dirty, s)
	}
}

// Flush ends a turn. It advances commit indexes, notifies the owner and sends buffered output.
func (r *Replicator) Flush() {
	for i := 0; i < len(r.dirty); i++ { // the owner's callbacks may add more
		s := r.dirty[i]
		p := &r.partitions[s]
		p.dirty = false
		if p.id != 0 {
			r.process(s, p)
		}
	}
	r.dirty = r.dirty[:0]
	r.startConfirmRounds()
	r.startCatchUpReads()
	r.readThrottled()
	waiting := r.flushQueue[:0]
	for _, c := range r.flushQueue {
		if c.flushQueued = !r.flushPeer(c); c.flushQueued {
			waiting = append(waiting, c)
		}
	}
	r.flushQueue = waiting
}

// Busy reports whether the next Flush has work to do.
func (r *Replicator) Busy() bool { return len(r.dirty) > 0 }

// process acts on the events that a partition received in this turn.
func (r *Replicator) process(s Slot, p *partition) {
	if p.savedPromise == p.Promise {
		switch {
		case p.IsOpening():
			r.openEpoch(s, p)
		case p.role == roleFollower:
			r.acknowledge(p)
			if p.leader.responseDue {
				r.reportPosition(p.leader.peer, p, responsePromised)
				p.leader.responseDue = false
			}
		}
	}
	if leading := p.leading(); leading != p.leaderReported {
		p.leaderReported = leading
		r.ports.Owner.LeadershipChanged(s, leading)
	}
	suspect := p.Suspect
	advanced := p.leading() && p.AdvanceCommit(p.log)
	p.noteFollowerOffsets(advanced)
	if advanced {
		if p.restarted = false; len(p.followers) > 0 {
			r.queueCommitNotice(s, p)
		}
	}
	if suspect && !p.Suspect {
		p.log.ClearSuspect()
	}
	r.endConfirmRound(s, p)
	if p.commit != p.reportedCommit {
		p.reportedCommit = p.commit
		p.applyCommitted()
		r.ports.Owner.Committed(s)
	}
	if !p.activeReported {
		if epoch, due := p.ShouldActivate(p.log); due {
			p.activeReported = true
			r.ports.Owner.EpochEstablished(s, epoch)
		}
	}
}

// pool stores values that refer to each other by index.
type pool[T any] struct {
	items []T
	free  []int32
}

func (l *pool[T]) get() int32 {
	if n := len(l.free); n > 0 {
		i := l.free[n-1]
		l.free = l.free[:n-1]
		return i
	}
	l.items = append(l.items, *new(T))
	return int32(len(l.items) - 1)
}

func (l *pool[T]) put(i int32) { l.free = append(l.free, i) }
