package loop

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/port"
)

// StepOptions configures a node that is driven step by step. A limit of 0 selects the broker's
// default. Smaller limits fill queues that a real broker rarely fills.
type StepOptions struct {
	Options
	// Random generates a new data directory's identity and topic IDs, so that the same source
	// reproduces the same run.
	Random io.Reader
	// Kicked is called when a sleeping shard has work. It must not call back into the node.
	Kicked func(core.ShardID)
	// Intercept, if not nil, receives every message between shards. It must not call back. The
	// caller passes messages on with Deliver, at any time and any number of times.
	Intercept                                 func(mail.Message)
	RequestSlots, ResponseSlots, MessageSlots int
	JobsMax                                   int
	IngestBytes, LocalBytes                   int64
	HoldBytes, CacheBytes                     int64
	ScheduleBytes                             int64
	Credit                                    uint32 // of a link
	// Spaced keeps a loaded shard's journal groups apart, as in a node with threads. It needs a clock
	// that advances.
	Spaced bool
	// NoPoison saves time by not overwriting freed memory.
	NoPoison bool
	// Inline lets the caller that kicks a sleeping shard run its turn, as in a node with threads.
	Inline bool
	// BurstBytes is the memory that topics with durability none may use beyond the cache.
	BurstBytes int64
	// HistoryBytes is the memory for older frames, in addition to CacheBytes.
	HistoryBytes int64
	// IngestYield and LocalYield are added to IngestBytes and LocalBytes. The arenas give them up when the heap
	// needs memory.
	IngestYield, LocalYield int64
	// Adjust, if not nil, changes each shard's options before the shard starts.
	Adjust func(*port.Options)
}

// Stepwise is a node without threads: the caller runs each shard's turns and the workers' jobs on
// one goroutine. It uses the same code as Start and the same loop turns, so a simulation tests the
// real broker's behavior.
type Stepwise struct {
	*Node
	// OnJob, if not nil, sees each job before RunJob runs it.
	OnJob func(core.Job)

	noPoison bool
	inline   bool

	lastClass jobClass // of the last job that RunJob ran
}

// StartStepwise recovers the data directory as Start does and starts serving. The node is Ready
// after a few turns. On failure, the node is abandoned.
func StartStepwise(o StepOptions) (*Stepwise, error) {
	o.Scheduler = background.NewScheduler(o.Config.Storage.QueueDelayMax, o.Clock, nil) // jobs must not sleep
	n := newNode(o.Options)
	n.slots.Requests, n.slots.Responses = cmp.Or(o.RequestSlots, n.slots.Requests), cmp.Or(o.ResponseSlots, n.slots.Responses)
	n.slots.Nodes, n.slots.BetweenShards = cmp.Or(o.MessageSlots, n.slots.Nodes), cmp.Or(o.MessageSlots, n.slots.BetweenShards)
	b := &n.budget
	b.Cache, b.History = cmp.Or(o.CacheBytes, b.Cache), cmp.Or(o.HistoryBytes, b.History)
	b.Hold, b.Burst = cmp.Or(o.HoldBytes, b.Hold), cmp.Or(o.BurstBytes, b.Burst)
	b.credit, b.schedule = cmp.Or(o.Credit, b.credit), o.ScheduleBytes
	b.Recovery = 0          // use the store's default
	if o.IngestBytes != 0 { // let shards compete for an arena, however small it is
		b.Ingest, b.IngestGuaranteed, b.shared = o.IngestBytes, o.IngestBytes/2, true
	}
	b.IngestKept, b.IngestMin, b.LocalYield = b.Ingest, b.Ingest, o.LocalYield
	b.Ingest += o.IngestYield
	b.Local = cmp.Or(o.LocalBytes, b.Local) + o.LocalYield
	n.topicIDs = func() (id core.TopicID) {
		_, err := io.ReadFull(o.Random, id[:])
		core.Assert(err == nil, "the random source of a stepwise node must never fail")
		return id
	}
	if err := n.openDataDir(o.Random); err != nil {
		return nil, err
	}
	if !o.Spaced {
		n.spacing = 0
	}
	shards := o.Config.Broker.Shards
	s := &Stepwise{Node: n, noPoison: o.NoPoison, inline: o.Inline}
	n.intercept = o.Intercept
	n.adjust, n.prepareArena = o.Adjust, s.prepare
	for i := range shards {
		n.wakers = append(n.wakers, &stepWaker{shard: core.ShardID(i), kicked: o.Kicked})
	}
	n.pool = newPool(cmp.Or(o.JobsMax, jobsMax))
	err := n.wire()
	if err == nil {
		for _, a := range n.arenas {
			s.prepare(a)
		}
		err = s.bringUp()
	}
	if err != nil {
		s.Abandon()
		return nil, err
	}
	return s, nil
}

// bringUp runs sequentially the startup steps that a node's threads run in parallel.
func (s *Stepwise) bringUp() error {
	n := s.Node
	for i := range n.loops {
		loop, err := n.open(core.ShardID(i))
		if err != nil {
			return err
		}
		for _, memory := range loop.memory {
			s.prepare(memory)
		}
		n.loops[i] = loop
	}
	metadata, err := n.afterRecovery()
	if err != nil {
		return err
	}
	for _, l := range n.loops {
		if err := n.openPartitions(l, metadata, func() bool { return false }); err != nil {
			return err
		}
	}
	n.afterOpening()
	if err := n.connect(); err != nil {
		return err
	}
	for _, l := range n.loops {
		if err := l.machine.Boot(); err != nil {
			return err
		}
	}
	return nil
}

// prepare makes an arena deterministic. It also makes it overwrite freed memory, to expose use after free.
func (s *Stepwise) prepare(m anyArena) {
	if m, ok := m.(interface{ Untimed() }); ok {
		m.Untimed()
	}
	if m, ok := m.(interface{ Poison() }); ok && !s.noPoison {
		m.Poison()
	}
}

// Ready reports whether every shard serves.
func (s *Stepwise) Ready() bool {
	return !slices.ContainsFunc(s.loops, func(l *Loop) bool { return !l.machine.Ready() })
}

// Migrating reports whether this startup only raises the feature level. Once such a node is Ready, the caller must
// stop it and start another.
func (s *Stepwise) Migrating() bool { return s.migrating }

// Turn runs one turn of a shard. It returns how many nanoseconds the shard sleeps, unless it is
// kicked or a disk operation finishes first. 0 asks for another turn immediately. An error is fatal
// for the process.
func (s *Stepwise) Turn(id core.ShardID) (sleep int64, ended bool, err error) {
	l := s.loops[id]
	if l.parked.Load() {
		l.reclaim()
	}
	l.waker.Unpark()
	idle, ended, err := l.step()
	if err != nil {
		s.fail(err)
	}
	if err != nil || ended || !idle {
		return 0, ended, err
	}
	if sleep = l.parkTimeout(); sleep > 0 {
		l.waker.PrepareToPark()
		if l.hasInput() {
			l.waker.Unpark()
			sleep = 0
		} else if s.inline {
			l.lend(l.clock.Monotonic() + sleep)
		}
	}
	return sleep, false, nil
}

// Deliver passes a message to its shard, and reports whether there was room.
func (s *Stepwise) Deliver(m mail.Message) bool {
	if !s.messages[m.From.Shard][m.To.Shard].Push(m) {
		return false
	}
	s.wakers[m.To.Shard].Kick()
	return true
}

// CurrentHistory returns the startup history of a cluster node's data directory. Unlike
// Node.History, it includes the start tokens that were renewed since startup.
func (s *Stepwise) CurrentHistory() *core.History {
	return s.loops[core.ShardOf(core.MetadataPartition, len(s.loops))].machine.Metadata().Status().History
}

// Jobs is how many jobs wait for RunJob.
func (s *Stepwise) Jobs() (n int) {
	for _, queue := range s.pool.queues {
		n += len(queue)
	}
	return n
}

// JobsInFlight returns how many of a shard's jobs have not been handed back to it.
func (s *Stepwise) JobsInFlight(shard int) int {
	w := s.loops[shard].workers
	return w.inFlight - w.byClass[classBucket]
}

// RunJob runs one job, and reports whether there was one. The classes take turns, so jobs overtake
// each other as they do in a real pool.
func (s *Stepwise) RunJob() bool {
	for range jobClasses {
		s.lastClass = (s.lastClass + 1) % jobClasses
		if queue := s.pool.queues[s.lastClass]; len(queue) > 0 {
			j := <-queue
			if s.OnJob != nil {
				s.OnJob(j.job)
			}
			j.run()
			return true
		}
	}
	return false
}

// BeginStop asks every shard to finish its in-flight work within limit. Call End once Turn has
// reported that each shard has ended.
func (s *Stepwise) BeginStop(limit time.Duration) {
	for _, l := range s.loops {
		l.stop(s.options.Clock.Monotonic() + int64(limit))
	}
}

// Pending returns a shard's in-flight disk operations, for a caller that waits for them before End.
func (s *Stepwise) Pending(id core.ShardID) int { return s.loops[id].driver.Pending() }

// Snapshots returns fresh counters for all shards.
func (s *Stepwise) Snapshots() []*shard.Snapshot {
	list := make([]*shard.Snapshot, len(s.loops))
	for i, l := range s.loops {
		list[i] = l.machine.Snapshot()
	}
	return list
}

// Parts returns the components of a partition that the node serves. See shard.Machine.Parts.
func (s *Stepwise) Parts(id core.PartitionID) shard.Parts {
	return s.loops[s.ShardOf(id)].machine.Parts(id)
}

// ShardOf returns the shard that has, or would have, a partition.
func (s *Stepwise) ShardOf(id core.PartitionID) core.ShardID {
	return s.Views.Shards.Shard(id, len(s.loops))
}

// MovePartition asks for a partition to be moved to a shard, and calls done in a later turn. The caller must give
// shard 0 a turn.
func (s *Stepwise) MovePartition(id core.PartitionID, to core.ShardID, done func(moved bool)) {
	s.loops[0].machine.MovePartition(id, to, done)
	s.wakers[0].Kick()
}

// Shard returns the state that a shard's parts share.
func (s *Stepwise) Shard(id core.ShardID) *port.Shard { return &s.loops[id].machine.Shard }

// BucketUsable reports whether the node has recently seen its cluster in the bucket.
func (s *Stepwise) BucketUsable() bool { return s.loops[0].machine.BucketUsable() }

// End closes the drivers of a node that has stopped.
func (s *Stepwise) End() error {
	var failed error
	for _, l := range s.loops {
		failed = errors.Join(failed, l.close())
	}
	s.Abandon()
	return failed
}

// Abandon frees the node's memory even if it is in use, as a process exit does. The node must not
// be used afterward.
func (s *Stepwise) Abandon() {
	for _, w := range s.wakers {
		_ = w.Close()
	}
	for _, a := range slices.Concat(s.arenas, s.locals) {
		if a, ok := a.(interface{ Abandon() error }); ok {
			_ = a.Abandon()
		}
	}
}

// stepWaker replaces ring.Waker in a node without threads. It tells the caller that a shard needs a
// turn.
type stepWaker struct {
	shard  core.ShardID
	kicked func(core.ShardID)
	armed  bool
}

func (w *stepWaker) PrepareToPark() { w.armed = true }
func (w *stepWaker) Unpark()        { w.armed = false }
func (w *stepWaker) FD() int        { return -1 }

// Close never fails.
func (w *stepWaker) Close() error { return nil }

// Kick tells the caller to wake the shard, at most once each time that the shard sleeps.
func (w *stepWaker) Kick() {
	if w.armed {
		w.armed = false
		w.kicked(w.shard)
	}
}
