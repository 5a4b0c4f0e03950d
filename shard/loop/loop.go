package loop

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/arena"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/loop/latency"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// requestsPerTurn and bytesPerTurn limit what a turn takes from all reactors together, so that a
	// flood of requests does not delay completions and responses.
	requestsPerTurn = 512
	bytesPerTurn    = 4 << 20

	// requestsPerBatch is how many requests are consumed before their ring slots are freed.
	requestsPerBatch = 64
	completionsMax   = 256

	// parkMax is the longest normal sleep, because the store relies on Tick for retention and for
	// closing idle files. For parkBusyTime after any work, the limit is parkBusyMax, because topics
	// with batch durability also rely on Tick to meet flush.ms. If nothing is waiting for a Tick, it is
	// ring.TimeSlice, which is short enough for the thread to keep its P.
	parkMax      = int64(100 * time.Millisecond)
	parkBusyMax  = int64(2 * time.Millisecond)
	parkBusyTime = 2 * time.Second

	// parkQuietMax is the longest sleep of a shard that has been idle for parkBusyTime and whose
	// store is idle too. Each sleep costs more than the turn that follows it, because the Go
	// runtime first searches for other work to run.
	parkQuietMax = int64(time.Second)

	// trimIdle is how long a shard is idle before it returns free memory to the kernel,
	// trimBytesPerPark at a time.
	trimIdle         = time.Minute
	trimBytesPerPark = 32 << 20

	// snapshotInterval is how often counters are published while they are being read.
	snapshotInterval = int64(time.Second)
)

// Loop is the thread of one shard.
type Loop struct {
	id      core.ShardID
	machine *shard.Machine
	driver  core.DiskDriver
	disk    *diskQueue
	waker   waker
	workers *Workers
	memory  []*arena.Local // the shard's own
	yield   ring.Yielder
	clock   core.Clock
	spin    Spin
	spinner ring.Spinner
	latency *latency.Tracker

	// owner is held by the thread that runs turns: the shard's own, unless it is parked.
	owner   sync.Mutex
	parked  atomic.Bool // other threads may run turns
	wakesAt int64       // monotonic, the end of the park

	workedAt int64        // monotonic, of the last turn with work
	turnedAt atomic.Int64 // monotonic, of the last turn, within turnedAtStep; 0 before the first
	// writtenBytes is Store.WrittenBytes as of turnedAt.
	writtenBytes atomic.Uint64

	links    []*mail.Link // by reactor
	nextLink int          // the reactor whose requests are taken next
	// One ring from each other shard; nil at this shard's index.
	messages []*ring.SPSC[mail.Message]
	out      *outlet

	completions [completionsMax]*core.DiskOp

	transfer transferRequest
	stopping atomic.Bool
	deadline atomic.Int64 // monotonic, when a shutdown times out
	stopped  bool         // Stop of the machine was called

	snapshotRequested atomic.Bool // a snapshot was requested
	snapshot          atomic.Pointer[shard.Snapshot]
	nextSnapshot      *shard.SnapshotBuilder // nil unless one is being taken
	snapshotAt        int64
	snapshotUrgent    atomic.Bool // the snapshot is needed now, regardless of snapshotInterval
}

// run takes turns until the shard has stopped. An error is fatal for the process.
func (l *Loop) run() error {
	for {
		idle, ended, err := l.step()
		l.machine.BusyNanos += l.clock.Monotonic() - l.machine.Now // machine.Now is the turn's start time
		if err != nil || ended {
			return err
		}
		if idle {
			if err := l.park(); err != nil {
				return err
			}
		}
	}
}

// step runs one turn, and reports whether the shard is idle and whether it has stopped.
func (l *Loop) step() (idle, ended bool, err error) {
	worked, err := l.turn()
	switch {
	case err != nil:
		return false, false, err
	case l.stopped && l.machine.Stopped():
		return false, true, nil
	case l.stopped && l.clock.Monotonic() > l.deadline.Load():
		return false, false, fmt.Errorf("shard %d did not shut down in time (broker.shutdown-timeout); the next startup will recover its data",
			l.id)
	}
	return !worked && !l.machine.Busy(), false, nil
}

// turnedAtStep keeps an atomic store out of most turns.
const turnedAtStep = int64(10 * time.Millisecond)

// turn does all pending work, up to its limits, and reports whether there was any.
func (l *Loop) turn() (worked bool, err error) {
	defer l.latency.EndTurn()
	m := l.machine
	// Workers that have just closed may still be giving their jobs back.
	if l.stopping.Load() && !l.stopped && (!m.HasUnfinishedSlices() || m.Now > l.deadline.Load()) {
		l.stopped = true
		m.Stop()
	}
	m.Tick()
	if m.Now-l.turnedAt.Load() >= turnedAtStep {
		l.turnedAt.Store(m.Now)
		l.writtenBytes.Store(m.Store.WrittenBytes())
	}
	l.handleTransferRequest()
	for reactor, link := range l.links {
		if link.Evict.Load() > 0 {
			postponed := m.Store.EvictBatches(slabOrigin(reactor), link.Evict.Swap(0))
			link.Evict.CompareAndSwap(0, postponed) // a newer request replaces it
		}
	}
	requests, polls := l.receiveRequests()
	asked, worked := requests > 0, requests > polls
	for _, in := range l.messages {
		if in != nil && in.Len() > 0 {
			l.receiveMessages(in)
			worked = true
		}
	}
	worked = !l.disk.inline && l.reap() || worked
	if worked {
		l.workedAt = l.clock.Monotonic()
	}
	// Finished background jobs count as work, but don't update workedAt. The scrubber always has
	// jobs, so the shard would otherwise never take long sleeps.
	worked = l.workers.reap(core.Job.Done) > 0 || worked
	// Messages from other nodes don't update workedAt either, because pings never stop. The other
	// messages lead to disk operations, which do update it.
	worked = l.receiveNodes() || worked
	// Nor do fetches and heartbeats, which idle consumers keep sending.
	worked = asked || worked
	m.Flush()
	if err := m.Err(); err != nil {
		return worked, fmt.Errorf("shard %d: %w", l.id, err)
	}
	l.out.flushNodes() // first, so that the disks of all replicas work at the same time
	l.out.flush()      // before the disk, so that no response waits for a system call
	l.latency.Responded()
	if h := &l.out.handoff; !l.disk.inline {
		h.finish(h.heldCount > 0 && !l.hasInput() && !m.Busy())
	}
	l.publishReadersWaiting()
	l.publishSnapshot()
	if l.disk.inline {
		return worked, nil
	}
	if err := l.driver.Flush(); err != nil {
		return worked, fmt.Errorf("shard %d: cannot submit disk operations: %w", l.id, err)
	}
	return worked, nil
}

// reap passes finished disk operations to the machine, and reports whether there were any.
func (l *Loop) reap() (found bool) {
	for n := len(l.completions); n == len(l.completions); {
		n = l.driver.Reap(l.completions[:])
		l.disk.drain()
		for i, op := range l.completions[:n] {
			l.completions[i] = nil
			l.machine.Complete(op)
		}
		found = found || n > 0
	}
	return found
}

// receive handles one reactor's requests without copying them out of the ring. A request is a few
// cache lines written by another core, so copying it would cost more than handling it.
//
// The polls result counts the fetches and group requests, which idle consumers also send. If they
// cause real work, it shows up later as a disk operation or as returned batches.
func (l *Loop) receive(link *mail.Link, budget *turnBudget) (count, polls int) {
	full := link.Requests.Len() == link.Requests.Cap()
	for ; count < requestsPerBatch && !budget.spent(); count++ {
		r := link.Requests.Peek()
		if r == nil {
			break
		}
		kind := r.Kind
		switch kind {
		case mail.RequestProduce:
			budget.bytes -= int(r.Bytes)
		case mail.RequestFetch, mail.RequestFetchSet, mail.RequestUnwatch, mail.RequestGroup:
			polls++
		}
		l.machine.Receive(r)
		link.Requests.Advance()
		budget.requests--
		l.checkTime(budget, kind)
	}
	link.Requests.Free()
	if full { // the reactor probably has a backlog, and would otherwise wait for a timer
		link.Reactor.Kick()
	}
	return count, polls
}

// receiveNodes handles messages and packets from other nodes.
func (l *Loop) receiveNodes() bool {
	peers := l.out.peers
	if peers == nil {
		return false
	}
	count := peers.rings.In.Len()
	for range count {
		message, _ := peers.rings.In.Pop()
		l.machine.Message(&message)
	}
	return peers.receive(l.machine.Replicator()) || count > 0
}

// hasInput reports whether a turn would find work.
func (l *Loop) hasInput() bool {
	if p := l.out.peers; p != nil && (p.rings.In.Len() > 0 || p.hasWork()) {
		return true
	}
	for _, link := range l.links {
		if link.Requests.Len() > 0 || link.Evict.Load() > 0 {
			return true
		}
	}
	for _, in := range l.messages {
		if in != nil && in.Len() > 0 {
			return true
		}
	}
	return l.workers.ready() || l.nextSnapshot != nil || l.stopping.Load() && !l.stopped
}

// park spins for a while and then parks until there may be work.
func (l *Loop) park() error {
	start, timeout := l.clock.Monotonic(), l.parkTimeout()
	if l.spinForWork(start, timeout) {
		return nil
	}
	now := l.clock.Monotonic()
	if timeout -= now - start; timeout <= 0 {
		return nil
	}
	l.waker.PrepareToPark()
	defer l.waker.Unpark()
	if l.hasInput() {
		return nil
	}
	l.lend(now + timeout)
	if timeout <= ring.TimeSlice {
		timeout = min(timeout, l.yield.Idle(now, min(timeout, parkBusyMax)))
	}
	err := l.driver.Park(timeout)
	if l.reclaim(); err == nil {
		err = l.driver.Flush() // submit what an inline turn left, without waiting for the next turn
	}
	if err != nil {
		return fmt.Errorf("shard %d: cannot wait for events: %w", l.id, err)
	}
	l.spinner.Parked(time.Duration(l.clock.Monotonic() - start))
	return nil
}

// lend lets other threads run turns while the shard's thread is parked, at most until the given
// time. A shard that can spin runs all its turns itself, so that a reactor never works for several
// shards in a row while their CPUs are idle.
func (l *Loop) lend(until int64) {
	l.wakesAt = until
	l.owner.Unlock()
	l.parked.Store(l.spin == SpinNever)
}

// reclaim takes the loop back, after any inline turn in progress has finished.
func (l *Loop) reclaim() {
	l.parked.Store(false)
	l.owner.Lock()
	l.disk.drain()
}

// parkTimeout returns how long an idle loop may sleep. Any longer sleep counts as a stall.
func (l *Loop) parkTimeout() int64 {
	limit, now := parkMax, l.clock.Monotonic()
	switch rested := now - l.workedAt; {
	case rested < int64(parkBusyTime) && l.machine.Idle():
		limit = ring.TimeSlice
	case rested < int64(parkBusyTime):
		limit = parkBusyMax
	case l.machine.Idle():
		limit = parkQuietMax
	}
	if l.trim(now) {
		limit = min(limit, arena.ShrinkPauseNanos)
	}
	timeout := l.machine.ParkTimeout(limit)
	l.latency.Idle(now, timeout)
	return timeout
}

// trim releases memory left over from a burst, and all free memory once the shard is idle.
// It reports whether it ran out of time.
func (l *Loop) trim(now int64) (more bool) {
	for _, memory := range l.memory {
		more = memory.Shrink(now) || more
		if now-l.workedAt >= int64(trimIdle) {
			memory.Trim(trimBytesPerPark)
		}
	}
	return more
}

// stop asks the loop to finish its in-flight work by the deadline. Any thread may call it.
func (l *Loop) stop(deadline int64) {
	l.deadline.Store(deadline)
	l.stopping.Store(true)
	l.waker.Kick()
}

// close closes the driver, on the loop's thread. It waits for in-flight operations, because the
// kernel may still write to their memory.
func (l *Loop) close() error {
	for deadline := l.clock.Monotonic() + int64(closeWait); l.driver.Pending() > 0 &&
		l.clock.Monotonic() < deadline; {
		if l.driver.Reap(l.completions[:]) == 0 {
			if err := l.driver.Park(int64(time.Millisecond)); err != nil {
				return err
			}
		}
	}
	if n := l.driver.Pending(); n > 0 {
		return fmt.Errorf("%d operations are still in flight", n)
	}
	return l.driver.Close()
}

// closeWait is how long a loop that has ended waits for operations in flight.
const closeWait = time.Second

// publishSnapshot copies the counters for other threads, if a snapshot was requested. With many
// partitions, that takes several turns.
func (l *Loop) publishSnapshot() {
	if !l.snapshotRequested.Load() {
		return
	}
	if l.nextSnapshot == nil {
		now := l.clock.Monotonic()
		if now-l.snapshotAt < snapshotInterval && l.snapshot.Load() != nil && !l.snapshotUrgent.Load() {
			return
		}
		l.snapshotAt, l.nextSnapshot = now, l.machine.BeginSnapshot()
	}
	if snapshot := l.nextSnapshot.Continue(l.machine.BeginSlice(port.BackgroundSlice)); snapshot != nil {
		l.nextSnapshot = nil
		l.snapshotRequested.Store(false)
		l.snapshotUrgent.Store(false)
		l.snapshot.Store(snapshot)
	}
}

// Snapshot returns the newest published counters, or nil before the first, and requests the next
// snapshot. Metrics that are scraped regularly thus lag by at most one scrape interval. Any thread
// may call it.
func (l *Loop) Snapshot() *shard.Snapshot {
	if !l.snapshotRequested.Swap(true) {
		l.waker.Kick()
	}
	return l.snapshot.Load()
}
