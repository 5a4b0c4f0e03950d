package shard

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue"
)

// Machine is one shard. See the package's documentation.
type Machine struct {
	port.Shard

	ticked   int64 // monotonic, when the store was last ticked
	requests int   // since the last Tick

	partitions map[core.PartitionID]*partition // in a cluster those that it serves
	replicas   *replicas                       // nil without a cluster
	// metadata epoch of the newest change that this shard was told
	metadataEpoch uint64
	admin         *admin // nil unless this shard owns the metadata partition

	moved core.Queue[*partition] // whose log advanced since the last advance
	// whose next check did not fit the workers' queue
	stalled  core.Queue[*inspector]
	delaying core.Queue[*delayer] // with batches that wait for room

	fetches       fetchShard
	subscriptions subscriptionShard
	groups        group.Shard
	queues        queue.Shard

	lookups int // look-ups waiting
	counts  Counts
	fatal   error
}

// New makes a machine without partitions. The store may not be started yet.
func New(ports port.Ports, options port.Options) *Machine {
	m := &Machine{partitions: make(map[core.PartitionID]*partition)}
	m.Shard.Init(ports, options)
	m.subscriptions.Shard, m.groups.Shard, m.queues.Shard = &m.Shard, &m.Shard, &m.Shard
	m.counts.init()
	if options.Cluster != nil {
		m.replicas = newReplicas(m)
	}
	return m
}

// Complete hands an ended disk operation to its owner.
func (m *Machine) Complete(op *core.DiskOp) { op.Owner.Complete(op) }

// JobDone hands an ended job back to who submitted it.
func (m *Machine) JobDone(job core.Job) { job.Done() }

// storeTickNanos is how often a busy shard lets the store look at its logs: it
// goes through hundreds of them, and its shortest interval is a millisecond.
const storeTickNanos = 1_000_000

// Tick reads the clock once and lets time pass.
func (m *Machine) Tick() {
	m.ReadClock()
	m.Wheel.Advance(m.Now)
	if m.requests == 0 || m.Now-m.ticked >= storeTickNanos {
		m.ticked = m.Now
		m.Store.Tick(m.Now)
	}
	m.requests = 0
}

// Relieve gives memory up that is only kept for readers: a reactor found none for
// a batch.
func (m *Machine) Relieve() { m.Store.Relieve() }

// Flush ends a turn: what advanced is answered, what can be read is read, what
// was appended goes to the disk, and answers go out.
func (m *Machine) Flush() {
	m.BeginTurn()
	m.advance()
	runDelays(&m.delaying)
	m.runReads()
	m.queues.RunDeadLetterWriters()
	if m.admin != nil {
		m.admin.run()
	}
	m.groups.CheckClaims()
	m.ReceiveOwn(m.Message)
	m.groups.FlushCursors()
	m.groups.FlushGroups()
	m.Store.Flush(m.Now)
	m.advance()
	m.SendWaiting()
	if m.fatal == nil {
		m.fatal = m.Store.Err()
	}
}

// runReads serves fetches and pushes within the turn's share of bytes.
func (m *Machine) runReads() {
	m.BeginReads()
	for n := m.stalled.Len(); n > 0; n-- {
		m.stalled.Pop().runHeld()
	}
	m.Resume(m.MayReadMore)
	m.fetches.run(m.MayReadMore)
	m.subscriptions.pushable.Serve(m.MayReadMore)
	m.queues.Leasable.Serve(m.MayReadMore)
}

// Busy reports whether the next turn has work that no ring and no completion
// will announce, so that the loop must not park.
func (m *Machine) Busy() bool {
	if m.fetches.runnable.Len() > 0 || m.subscriptions.pushable.Len() > 0 || m.moved.Len() > 0 ||
		m.stalled.Len() > 0 || m.Store.Due() ||
		m.MessagesWait() || m.MemoryFits() || m.groups.Busy() || m.queues.Busy() {
		return true
	}
	return m.AnswersWait() || m.admin != nil && m.admin.busy() ||
		m.replicas != nil && m.replicas.busy()
}

// Wait is how long the loop may park, in nanoseconds, at most limit.
func (m *Machine) Wait(limit int64) int64 { return m.Wheel.Wait(m.Ports.Clock.Monotonic(), limit) }

// Quiet says that the machine does without turns for a while: the store does, and nothing
// waits for it to take what it has refused.
func (m *Machine) Quiet() bool {
	return m.groups.Quiet() && m.Store.Quiet()
}

// Err is why the process must end; nil while all is well.
func (m *Machine) Err() error { return m.fatal }

// advance answers what the logs that advanced allow, until nothing moves.
func (m *Machine) advance() {
	if m.replicas != nil {
		m.replicas.flush()
	}
	for m.moved.Len() > 0 {
		p := m.moved.Pop()
		p.moved = false
		if !p.Gone && p.Log != nil { // a log tells of its recovery before it is handed over
			p.advance()
		}
	}
}

// applyOrder carries out a change of the metadata on this shard. The next change is told when every
// shard has applied it, so what comes from one before the newest is late: it was applied when it
// first came.
func (m *Machine) applyOrder(r *mail.Message) {
	if r.Epoch < m.metadataEpoch {
		return
	}
	m.metadataEpoch = r.Epoch
	p := m.partitions[r.Partition]
	switch {
	case r.Kind == mail.MessageAssignPartition:
		m.replicas.assign(Place{Topic: r.Topic, Number: r.Number, Base: r.Base, Target: r.Target})
	case r.Kind == mail.MessageDeletePartition && m.replicas != nil:
		m.replicas.delete(r.Partition)
	case r.Kind == mail.MessageCreatePartition && p == nil:
		p = m.newPartition(r.Partition, r.Topic, r.Number)
		log := m.Store.CreateLog(p.identity(), logOptions(r.Topic.Config), p)
		p.begin(log, replica.New(m.Store, log))
	case r.Kind == mail.MessageConfigurePartition && p != nil:
		p.configure(r.Topic)
	case r.Kind == mail.MessageDeletePartition && p != nil:
		p.drop()
	}
}

func (m *Machine) newPartition(id core.PartitionID, topic *core.Topic,
	number core.PartitionNumber) *partition {
	p := newPartition(m, id, topic, number)
	m.partitions[id] = p
	return p
}

// sortedByID is what a shard keeps for partitions, in ascending order of their ids.
func sortedByID[T any](of map[core.PartitionID]T) []T {
	sorted := make([]T, 0, len(of))
	for _, id := range slices.Sorted(maps.Keys(of)) {
		sorted = append(sorted, of[id])
	}
	return sorted
}

// Open recovers partitions together, and calls failed for each that cannot serve:
// it answers PARTITION_UNAVAILABLE, and the others are not concerned. It blocks.
func (m *Machine) Open(places []Place, failed func(error)) {
	partitions, logs := make([]*partition, len(places)), make([]segment.LogRequest, len(places))
	for i, at := range places {
		if m.replicas != nil {
			r := m.replicas.add(at)
			r.appointment = at.appointment()
			partitions[i], logs[i] = r.applied, segment.LogRequest{Identity: at.identity(),
				Options: r.logOptions(), Owner: r}
			continue
		}
		p := m.newPartition(at.Topic.Partitions[at.Number].ID, at.Topic, at.Number)
		partitions[i], logs[i] = p, segment.LogRequest{Identity: p.identity(),
			Options: logOptions(at.Topic.Config), Owner: p}
	}
	m.Store.OpenLogs(logs)
	for i, p := range partitions {
		if err := cmp.Or(logs[i].Err, p.replayErr); err != nil {
			p.Unavailable = err
			failed(fmt.Errorf("open partition %d of topic %s (id %d): %w", p.Number, p.Topic.Name,
				p.ID, err))
			continue
		}
		if log := logs[i].Log; m.replicas != nil {
			m.replicas.byID[p.ID].begin(log)
		} else {
			p.begin(log, replica.New(m.Store, log))
		}
	}
}

// Serve ends the start-up phase: every partition of this shard is open. What the
// journal holds of those that could not be opened is set aside first, and frames of
// partitions that known does not know are put into quarantine. It blocks.
func (m *Machine) Serve(known func(core.PartitionID) bool) error {
	if err := m.Store.Hold(known); err != nil {
		return err
	}
	if err := m.Store.Quarantine(known); err != nil {
		return fmt.Errorf("put frames of unknown partitions into quarantine: %w", err)
	}
	m.Store.Start()
	if m.replicas != nil {
		m.replicas.start()
	}
	return nil
}

// Stop refuses new work and ends what waits; then the store writes and syncs
// what it has. The loop goes on with turns until Stopped.
func (m *Machine) Stop() {
	if m.Stopping {
		return
	}
	m.Stopping = true
	for _, p := range sortedByID(m.partitions) {
		p.stop()
	}
	if m.admin != nil {
		m.admin.stop()
	}
	if m.replicas != nil {
		m.replicas.tickWatched() // refuses what waits for a leader
	}
	m.Store.Stop()
}

// Stopped reports whether everything is on disk and every answer is out.
func (m *Machine) Stopped() bool {
	if !m.Stopping || !m.Store.Stopped() {
		return false
	}
	return !m.AnswersWait()
}
