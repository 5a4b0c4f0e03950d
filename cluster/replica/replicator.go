package replica

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Replicator keeps the replicas of one shard at one with those of other nodes. It is a value that
// reacts, as the shard is: it has no goroutine, lock or clock, and acts through its ports. The
// shard's thread calls it in each turn with what links, logs and metadata have to say, then with
// the frames that its own logs have closed, and last of all Flush, before it waits for the disk.
type Replicator struct {
	// Limits may be set before the first Tick.
	Limits Limits
	// Safeguards says that the cluster has finalized core.LevelSafeguards. The owner keeps it current.
	Safeguards bool

	id    core.NodeID
	ports Ports

	partitions []partition    // by Slot
	idle       []bool         // by Slot
	store      *segment.Store // of the logs that are Replicated
	free       []Slot
	slots      map[core.PartitionID]Slot
	dirty      []Slot // to be settled by the next Flush

	nodes     []*peerNode
	due       []*contact
	streams   uint32 // the newest follower.stream
	linksLost int

	fills        []*fill
	fillsWaiting ring[*fill]
	// bytes that learners may still be sent; below 0 they were sent more
	copyBudget int64
	throttled  ring[followerID] // learners that wait for it

	waits      pool[wait]
	deliveries pool[delivery]

	copied pack               // used again
	heard  answer             // used again
	header format.FrameHeader // used again

	news     []Slot       // with commit indexes that followers have not been sent
	newsTold []Slot       // used again
	asking   []Slot       // that want confirmations
	later    []followerID // that are asked again at the next tick
	now      int64        // monotonic, of the last Tick
	ticks    int
	stalled  bool // the disk, at the last look

	othersFullUntil int64 // monotonic; the latest contact.fullUntil
}

// Limits are what an operator chooses.
type Limits struct {
	// SuspectTimeout is how long an epoch of a topic without syncs waits for more than a majority.
	SuspectTimeout time.Duration
	// CopyRate is the bytes per second that are read for learners.
	CopyRate int64
}

// NewReplicator begins without partitions, links and limits.
func NewReplicator(node core.NodeID, ports Ports) *Replicator {
	return &Replicator{id: node, ports: ports, slots: make(map[core.PartitionID]Slot),
		Limits: Limits{SuspectTimeout: core.DurationUnlimited, CopyRate: int64(core.SizeUnlimited)}}
}

// Options say what a replica is at a start.
type Options struct {
	Kept    Promise // what it has on disk
	Suspect bool    // the log may lack entries that it has acknowledged
	Synced  bool    // its topic asks for syncs
}

// Add takes a replica in. Its log has recovered.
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
	*p = partition{State: Restart(r.id, o.Kept, o.Suspect), id: id, log: log, synced: o.Synced,
		kept: o.Kept, others: p.others[:0], dirty: p.dirty, news: p.news, asks: p.asks}
	return s
}

// Remove forgets a replica.
func (r *Replicator) Remove(s Slot) {
	p := &r.partitions[s]
	r.forget(s, p)
	delete(r.slots, p.id)
	// it may be listed
	*p = partition{others: p.others[:0], dirty: p.dirty, news: p.news, asks: p.asks}
	r.free = append(r.free, s)
}

// Replica is what the rules know of a replica. It holds until the next call.
func (r *Replicator) Replica(s Slot) *State { return &r.partitions[s].State }

// Leads says whether a replica may append.
func (r *Replicator) Leads(s Slot) bool { return r.partitions[s].leading() }

// Appointed takes the metadata's word on an epoch, each time that it changes.
func (r *Replicator) Appointed(s Slot, a Appointment) {
	p := &r.partitions[s]
	before := p.Promise
	switch {
	case a.Leader == r.id && !a.Active:
		// an active epoch was opened before: by a folder that is lost
		p.Appoint(a, p.log)
	case a.Leader != r.id && a.Epoch > p.Promise.Epoch:
		// Its leader is about to ask for the promise. A replica that was removed and is made anew
		// refuses the epochs of its former life by it.
		p.Fence(a.Epoch, a.Leader, p.log)
	}
	if a.Active {
		p.Activate(a)
		if p.Opens() && a.Epoch == p.Promise.Epoch {
			// abandon has activated the epoch, so its old base will never promise it.
			p.Resign()
			r.forget(s, p)
		}
		r.touch(s, p) // what the voters hold waits for the base no longer
	}
	left := p.Leave(a)
	r.bound(s, p, before)
	switch {
	case left:
		r.ports.Owner.Left(s)
	case p.HasResigned(a):
		r.ports.Owner.Resigned(s, a.Epoch)
	case a.Leader == r.id:
		r.setFollowers(p, &a)
	}
}

// bound puts a new promise on disk, and ends what belonged to the epoch before.
func (r *Replicator) bound(s Slot, p *partition, before Promise) {
	if p.Promise == before {
		return
	}
	if p.Promise.Epoch != before.Epoch || p.Promise.Leader != before.Leader {
		r.forget(s, p)
	}
	// A leader that is cut off from the metadata and has nothing to send would never hear of its
	// successor, nor would the consumers that wait at it.
	if c := p.leader.contact; c != nil && c.Node == before.Leader && c.Node != p.Promise.Leader &&
		p.Promise.Leader != 0 {
		r.answer(c, p, answerRefused)
	}
	p.log.Keep(p.Promise)
	r.touch(s, p)
}

// forget ends what a partition has under way in an epoch. Deliveries that wait for it are refused.
func (r *Replicator) forget(s Slot, p *partition) {
	if p.told { // at once: the log may be cut before the turn is over
		p.told = false
		r.ports.Owner.Leads(s, false)
	}
	p.others, p.suspectLooks = p.others[:0], 0
	p.opened, p.held, p.copying, p.refused, p.askAgain, p.leader.owed = false, false, false, false,
		false, false
	if p.asks == askSent {
		p.asks = askNone
	}
	r.dropWaits(p)
}

// Kept tells that a promise is durable.
func (r *Replicator) Kept(s Slot, kept Promise) {
	p := &r.partitions[s]
	p.kept = kept
	if kept == p.Promise && p.Opens() {
		for i := range p.others {
			r.ask(p, &p.others[i])
		}
	}
	r.touch(s, p)
}

// Advanced tells that a log has become durable further on.
func (r *Replicator) Advanced(s Slot) { r.touch(s, &r.partitions[s]) }

// LostTail tells that the disk has lost entries that were not durable, and the log ends before
// them.
func (r *Replicator) LostTail(s Slot) {
	p := &r.partitions[s]
	last := p.log.Last().Index
	resigned := p.LostTail(last)
	if resigned {
		r.ports.Owner.Resigned(s, p.Promise.Epoch)
	}
	p.shown = min(p.shown, last)
	if resigned {
		r.forget(s, p)
	} else {
		r.dropWaits(p)
		p.leader.owed = p.leader.contact != nil
	}
	r.touch(s, p)
}

// touch has a partition settled by the next Flush.
func (r *Replicator) touch(s Slot, p *partition) {
	if !p.dirty {
		r.wake(s)
		p.dirty = true
		r.dirty = append(r.dirty, s)
	}
}

// Flush ends a turn: it counts what is committed, tells the owner, and sends what has gathered.
func (r *Replicator) Flush() {
	for i := 0; i < len(r.dirty); i++ { // the owner's answers may touch more
		s := r.dirty[i]
		p := &r.partitions[s]
		p.dirty = false
		if p.id != 0 {
			r.settle(s, p)
		}
	}
	r.dirty = r.dirty[:0]
	r.beginRounds()
	r.readBehind()
	r.readThrottled()
	waiting := r.due[:0]
	for _, c := range r.due {
		if c.due = !r.flush(c); c.due {
			waiting = append(waiting, c)
		}
	}
	r.due = waiting
}

// Busy says that the next Flush has something to do.
func (r *Replicator) Busy() bool { return len(r.dirty) > 0 }

// settle draws the consequences of what a partition has heard in this turn.
func (r *Replicator) settle(s Slot, p *partition) {
	if p.kept == p.Promise {
		switch {
		case p.Opens():
			r.open(s, p)
		case p.role == follows:
			r.acknowledge(p)
			if p.leader.owed {
				r.answer(p.leader.contact, p, answerPromised)
				p.leader.owed = false
			}
		}
	}
	if leading := p.leading(); leading != p.told {
		p.told = leading
		r.ports.Owner.Leads(s, leading)
	}
	suspect := p.Suspect
	if p.leading() && p.Advance(p.log) && len(p.others) > 0 {
		r.listNews(s, p)
	}
	if suspect && !p.Suspect {
		p.log.Trust()
	}
	r.endRound(s, p)
	if p.commit != p.shown {
		p.shown = p.commit
		r.ports.Owner.Committed(s)
	}
	if !p.held {
		if epoch, due := p.Report(p.log); due {
			p.held = true
			r.ports.Owner.Holds(s, epoch)
		}
	}
}

// pool keeps values that name each other by place.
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
