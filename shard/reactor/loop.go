package reactor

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
)

const (
	// requestsPerTurn and bytesPerTurn bound what a turn takes from one reactor, so
	// that completions and answers are not kept waiting by a flood.
	requestsPerTurn = 512
	bytesPerTurn    = 4 << 20

	// requestsPerBatch is after how many requests their room goes back to the reactor.
	requestsPerBatch = 64
	completionsMax   = 256

	// parkMax is the longest sleep: the store looks after retention and idle files
	// by the time that Tick tells it. For a while after the last work it is shorter,
	// because flush.ms of batch topics runs by the same time.
	parkMax      = int64(100 * time.Millisecond)
	parkBusyMax  = int64(2 * time.Millisecond)
	parkBusyTime = 2 * time.Second

	// parkQuietMax is the longest sleep of a shard that has had no work for parkQuietTime,
	// and whose store waits for nothing. Each sleep costs more than the turn behind it:
	// the Go runtime looks for a while whether it should run something else instead.
	parkQuietMax  = int64(time.Second)
	parkQuietTime = 3 * time.Second

	// trimIdle is after how long without work a shard returns free memory to the
	// kernel, trimBytesPerPark at a time.
	trimIdle         = time.Minute
	trimBytesPerPark = 32 << 20

	// snapshotEvery is how often counters are published while somebody reads them.
	snapshotEvery = int64(time.Second)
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
	spin    ring.Spinner

	// owner is held by who takes turns: the shard's thread, unless that is parked.
	owner   sync.Mutex
	parked  atomic.Bool
	wakesAt int64 // monotonic, the end of the park

	spinLimit atomic.Int64 // the bound of spins; benchmarks change it
	workedAt  int64        // monotonic, of the last turn with work

	links []*mail.Link // by reactor
	// from each other shard, nil at its own place
	messages []*ring.SPSC[mail.Message]
	out      *outlet

	completions [completionsMax]*core.DiskOp

	handOver handOver
	stopping atomic.Bool
	deadline atomic.Int64 // monotonic, when a stop is given up
	stopped  bool         // Stop of the machine was called

	wanted      atomic.Bool // somebody asked for a snapshot
	page        atomic.Pointer[shard.Snapshot]
	snapshotted int64
	urgent      atomic.Bool // and cannot do with one that is less than snapshotEvery old
	busy        int64       // nanoseconds
}

// run takes turns until the shard has stopped. An error is fatal for the process.
func (l *Loop) run() error {
	for {
		idle, ended, err := l.step()
		l.busy += l.clock.Monotonic() - l.machine.Now // which the turn began with
		if err != nil || ended {
			return err
		}
		if idle {
			if err := l.rest(); err != nil {
				return err
			}
		}
	}
}

// step takes one turn. It says whether there is nothing to do until something
// comes, and whether the shard has stopped.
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

// turn does everything that there is to do, within its bounds, and says whether
// there was something.
func (l *Loop) turn() (worked bool, err error) {
	m := l.machine
	if l.stopping.Load() && !l.stopped {
		l.stopped = true
		m.Stop()
	}
	m.Tick()
	l.answerHandOver()
	asked := false
	for _, link := range l.links {
		if link.OutOfSlabs.Load() && link.OutOfSlabs.Swap(false) {
			m.Relieve()
		}
		requests, polls := l.receive(link)
		asked, worked = asked || requests > 0, worked || requests > polls
	}
	for _, in := range l.messages {
		if in == nil {
			continue
		}
		for message, ok := in.Pop(); ok; message, ok = in.Pop() {
			m.Message(&message)
			worked = true
		}
	}
	worked = !l.disk.inline && l.reap() || worked
	if worked {
		l.workedAt = l.clock.Monotonic()
	}
	// Ended jobs are work, but no reason to sleep less afterwards: the scrubber's never cease.
	worked = l.workers.reap(m.JobDone) > 0 || worked
	// Nor do pings. What else other nodes send ends in operations of the disk.
	worked = l.receiveNodes() || worked
	// Nor do the heartbeats and fetches of consumers that have nothing to read.
	worked = asked || worked
	m.Flush()
	if err := m.Err(); err != nil {
		return worked, fmt.Errorf("shard %d: %w", l.id, err)
	}
	l.out.flushNodes() // first, so that the disks of all replicas work at the same time
	l.out.flush()      // and no answer waits for a system call
	l.publishSnapshot()
	if l.disk.inline {
		return worked, nil
	}
	if err := l.driver.Flush(); err != nil {
		return worked, fmt.Errorf("shard %d: cannot submit disk operations: %w", l.id, err)
	}
	return worked, nil
}

// reap gives the machine the operations that have ended, and says whether there were any.
func (l *Loop) reap() (found bool) {
	for n := len(l.completions); n == len(l.completions); {
		n = l.driver.Reap(l.completions[:])
		l.disk.pass()
		for i, op := range l.completions[:n] {
			l.completions[i] = nil
			l.machine.Complete(op)
		}
		found = found || n > 0
	}
	return found
}

// receive takes requests of one reactor, where they lie: each is a few cache lines
// that another core has written, and to copy them first would be most of the work.
// polls counts those whose work, if any, shows as an operation of the disk or as returned batches.
func (l *Loop) receive(link *mail.Link) (count, polls int) {
	bytes := 0
	for count < requestsPerTurn && bytes < bytesPerTurn {
		r := link.Requests.Peek()
		if r == nil {
			break
		}
		switch r.Kind {
		case mail.RequestProduce:
			bytes += int(r.Bytes)
		case mail.RequestFetch, mail.RequestGroup:
			polls++
		}
		l.machine.Receive(r)
		link.Requests.Drop()
		if count++; count%requestsPerBatch == 0 {
			link.Requests.Free()
		}
	}
	link.Requests.Free()
	return count, polls
}

// receiveNodes takes what other nodes have sent.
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

// waiting reports whether a turn would find work in a ring.
func (l *Loop) waiting() bool {
	if p := l.out.peers; p != nil && (p.rings.In.Len() > 0 || p.waiting()) {
		return true
	}
	for _, link := range l.links {
		if link.Requests.Len() > 0 || link.OutOfSlabs.Load() {
			return true
		}
	}
	for _, in := range l.messages {
		if in != nil && in.Len() > 0 {
			return true
		}
	}
	return l.workers.ready() || l.stopping.Load() && !l.stopped
}

// rest spins for a while and then parks, until there may be work.
func (l *Loop) rest() error {
	l.spin.Limit = time.Duration(l.spinLimit.Load())
	start := l.clock.Monotonic()
	now := start
	for ; now-start < int64(l.spin.Time()); now = l.clock.Monotonic() {
		if l.waiting() || l.driver.Pending() > 0 && l.reap() {
			l.spin.Paid()
			return nil
		}
	}
	timeout := l.sleep()
	if timeout == 0 {
		return nil
	}
	l.waker.Announce()
	defer l.waker.Retract()
	if l.waiting() {
		return nil
	}
	l.lend(now + timeout)
	l.yield.Idle(now)
	err := l.driver.Park(timeout)
	if l.reclaim(); err == nil {
		err = l.driver.Flush() // what a turn of another thread has left does not wait for the next
	}
	if err != nil {
		return fmt.Errorf("shard %d: cannot wait for events: %w", l.id, err)
	}
	l.spin.Parked(time.Duration(l.clock.Monotonic() - start))
	return nil
}

// lend lets other threads take turns while the shard's is parked, at most until a time.
func (l *Loop) lend(until int64) {
	l.wakesAt = until
	l.owner.Unlock()
	l.parked.Store(true)
}

// reclaim ends that, behind the turn that is under way.
func (l *Loop) reclaim() {
	l.parked.Store(false)
	l.owner.Lock()
	l.disk.pass()
}

// sleep is how long an idle loop may sleep.
func (l *Loop) sleep() int64 {
	limit, now := parkMax, l.clock.Monotonic()
	switch rested := now - l.workedAt; {
	case rested < int64(parkBusyTime):
		limit = parkBusyMax
	case rested >= int64(parkQuietTime) && l.machine.Quiet():
		limit = parkQuietMax
	}
	l.trim(now)
	return l.machine.Wait(limit)
}

// trim returns memory that a burst has left behind, and the rest once there is nothing else to do.
func (l *Loop) trim(now int64) {
	for _, memory := range l.memory {
		memory.Shrink(now)
		if now-l.workedAt >= int64(trimIdle) {
			memory.Trim(trimBytesPerPark)
		}
	}
}

// stop has the loop end what is under way, at the latest at the deadline. Any
// thread may call it.
func (l *Loop) stop(deadline int64) {
	l.deadline.Store(deadline)
	l.stopping.Store(true)
	l.waker.Kick()
}

// abandon ends the loop at once, after a start that failed elsewhere.
func (l *Loop) abandon() { l.stop(0) }

// close ends the driver, on the loop's thread. What is in flight is waited for:
// the kernel may still write into its memory.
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

// publishSnapshot copies the counters for other threads, when one asked.
func (l *Loop) publishSnapshot() {
	if !l.wanted.Load() {
		return
	}
	if now := l.clock.Monotonic(); now-l.snapshotted >= snapshotEvery || l.page.Load() == nil ||
		l.urgent.Load() {
		l.snapshotted = now
		l.wanted.Store(false)
		l.urgent.Store(false)
		snapshot := l.machine.Snapshot()
		snapshot.BusyNanos = l.busy
		l.page.Store(snapshot)
	}
}

// Snapshot returns the newest published counters, nil before the first, and asks
// for the next: a page that is read again and again is at most its own interval
// behind. Any thread may call it.
func (l *Loop) Snapshot() *shard.Snapshot {
	if !l.wanted.Swap(true) {
		l.waker.Kick()
	}
	return l.page.Load()
}
