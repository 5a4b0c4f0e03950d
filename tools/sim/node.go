package main

import (
	"cmp"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/netio/native"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	reactor "github.com/pulsemq/pulsemq/shard/loop"
)

type nodeState uint8

const (
	nodeDown nodeState = iota
	nodeStarting
	nodeUp
	nodeDraining
	nodeStopping
)

func (s nodeState) String() string {
	return [...]string{"down", "starting", "up", "draining", "stopping"}[s]
}

// node is one broker. Its disk persists across restarts. A "life" is one process, from start to
// exit.
type node struct {
	world *world
	id    core.NodeID
	files *mem.FS
	life  int
	state nodeState

	config     core.Config
	step       *reactor.Stepwise
	drivers    []*mem.Driver
	reactors   []*netio.Reactor
	kinds      []netio.SessionFactory // session kinds, by reactor
	kafkaKinds []netio.SessionFactory
	wires      []*wire

	shardDue   []int64 // time of each shard's next turn; 0 if none
	busyTurns  []int64 // turns since each shard last slept
	stopped    []bool
	reactorDue []int64
	kicked     []bool // by reactor
	jobDue     bool

	failures int          // starts that failed in a row
	refused  int          // the life whose start last refused a partition
	rules    []*mem.Fault // disk fault rules

	device         *mem.Device // the speed of its disk in a load run; otherwise nil
	turns, wakeups int64       // of its shards

	membership
}

// kicker wakes a reactor.
type kicker struct {
	node    *node
	life    int
	reactor int
}

// Kick gives the reactor a turn soon.
func (k *kicker) Kick() {
	if n := k.node; n.life == k.life && !n.kicked[k.reactor] {
		n.kicked[k.reactor] = true
		n.later(k.reactor, n.world.between(1e3, 30e3))
	}
}

// disks adapts the node's disk to reactor.Options.
type disks struct{ node *node }

// FS is the blocking view.
func (d disks) FS() core.FS { return d.node.files }

// Driver makes a shard's driver.
func (d disks) Driver(core.Waker) (core.DiskDriver, error) {
	w := d.node.world
	driver := d.node.files.Driver(mem.DriverOptions{
		Clock: w.clock, Reorder: w.plan.reorder, Seed: w.random.Uint64(), LatencyMin: 5e3,
		LatencyMax: w.plan.diskLatencyMax, Device: d.node.device,
	})
	d.node.drivers = append(d.node.drivers, driver)
	return driver, nil
}

// start begins a process.
func (n *node) start() {
	w, p := n.world, &n.world.plan
	n.life++
	n.state = nodeStarting
	n.config = p.config(n.id)
	n.config.Broker.Shards = cmp.Or(n.shards, p.shards)
	w.groups.configure(&n.config)
	shards, reactors := n.config.Broker.Shards, n.config.Broker.Reactors
	n.drivers, n.reactors, n.wires = nil, nil, nil
	n.shardDue, n.stopped = make([]int64, shards), make([]bool, shards)
	n.busyTurns = make([]int64, shards)
	n.reactorDue, n.kicked, n.jobDue = make([]int64, reactors), make([]bool, reactors), false
	w.note("start", int64(n.id), int64(n.life), int64(shards), int64(reactors))
	life := n.life
	if w.seed%3 == 0 {
		n.config.Producer.Overload = core.OverloadReject
	}
	options := reactor.StepOptions{
		Options: reactor.Options{Config: &n.config, Disks: disks{n}, Clock: n, Log: n.log()},
		Random:  w.source(), Kicked: func(id core.ShardID) {
			if n.life == life {
				n.wakeups++
				n.turnAt(id, w.clock.monotonic+w.between(500, 20e3))
			}
		},
		Intercept:    w.messages.interceptor(n),
		RequestSlots: p.requestSlots, AnswerSlots: p.answerSlots, MessageSlots: p.messageSlots,
		JobsMax:      p.jobsMax,
		HistoryBytes: p.historyBytes(),
		IngestBytes:  p.ingestBytes, LocalBytes: p.localBytes, HoldBytes: p.holdBytes,
		CacheBytes: p.cacheBytes, NoPoison: p.light, ScheduleBytes: p.scheduleBytes,
		Inline: w.seed%2 == 1, BurstBytes: int64(w.seed%5) << 19,
	}
	options.Spaced = true
	n.join(&options)
	w.load.configure(&n.config, &options)
	w.transactions.configure(&n.config, &options)
	w.tiering.configure(n, &options)
	step, err := reactor.StartStepwise(options)
	if err != nil {
		w.note("start failed: "+err.Error(), int64(n.id), int64(n.life))
		n.startFailed(err)
		return
	}
	n.step = step
	for i, links := range step.Links {
		for _, link := range links {
			link.Reactor, link.Shard = &kicker{n, life, i}, shardKicker{n, link.Shard}
		}
	}
	for i := range n.shardDue {
		n.turnAt(core.ShardID(i), w.clock.monotonic)
	}
}

// startFailed checks that startup had a valid reason to fail, and retries.
func (n *node) startFailed(err error) {
	w := n.world
	n.life++
	n.state = nodeDown
	n.failures++
	w.ledger.processEnded()
	n.files = n.files.Kill(w.random.Uint64()) // closes open files, but keeps written data
	w.faults.afterEnd(n, err)
	if w.failed != nil {
		return
	}
	if n.failures > 20 && w.cluster == nil { // a cluster has its own deadline
		w.fail("node %d does not start: %v", n.id, err)
		return
	}
	n.restart(w.between(10e6, 100e6))
}

// shardKicker handles the effects of a kick, which may run the shard's turn itself.
type shardKicker struct {
	node  *node
	shard mail.Kicker
}

func (k shardKicker) Kick() {
	k.shard.Kick()
	k.node.work()
	k.node.watchView()
}

// turnAt schedules a shard's turn at a time, unless one is due earlier.
func (n *node) turnAt(id core.ShardID, at int64) {
	if due := n.shardDue[id]; due != 0 && due <= at || n.stopped[id] {
		return
	}
	n.shardDue[id] = at
	life := n.life
	n.at(at, func() {
		if n.life == life && n.shardDue[id] == at {
			n.shardDue[id] = 0
			n.turn(id)
		}
	})
}

// turn is one turn of a shard.
func (n *node) turn(id core.ShardID) {
	w := n.world
	n.turns++
	sleep, ended, err := n.step.Turn(id)
	if err != nil {
		n.died(err)
		return
	}
	n.work()
	n.watchView()
	w.tiering.afterTurn(n)
	if ended {
		n.stopped[id] = true
		w.note("shard stopped", int64(n.id), int64(id))
		n.ending()
		return
	}
	if n.state == nodeStarting && n.step.Ready() {
		n.ready()
	}
	at := w.clock.monotonic + w.between(500, 10e3)
	if n.busyTurns[id]++; w.cluster != nil && w.load == nil && n.busyTurns[id] > 32 {
		// The shard is polling a full ring or queue, which may last for seconds, so back off.
		at += min(n.busyTurns[id]*2e3, 1e6)
	}
	if sleep > 0 {
		n.busyTurns[id] = 0
		if w.plan.light {
			sleep = max(sleep, 20e6) // timers fire late, which skips most idle turns
		}
		at = w.clock.monotonic + sleep
		if due, pending := n.drivers[id].Due(); pending {
			at = min(at, max(due, w.clock.monotonic+500))
		}
	}
	n.turnAt(id, at)
}

// work schedules the workers' next job, if there is one.
func (n *node) work() {
	if n.jobDue || n.step.Jobs() == 0 {
		return
	}
	n.jobDue = true
	life := n.life
	n.world.after(n.world.between(10e3, n.world.plan.jobDelayMax), func() {
		if n.life != life {
			return
		}
		n.jobDue = false
		n.step.RunJob()
		n.work()
	})
}

// ready opens the node to clients.
func (n *node) ready() {
	w := n.world
	if n.restored {
		w.fail("%v is ready on an old copy of its data directory", n)
	}
	n.failures = 0
	settings := native.NewSettings(&n.config, w.plan.windowBudget/int64(len(n.step.Links)))
	n.kinds, n.kafkaKinds = nil, nil
	for i, links := range n.step.Links {
		r := netio.NewReactor(netio.ReactorOptions{
			Index: i, Settings: netio.NewSettings(&n.config), Clock: n, Views: n.step.Views,
			Links: links,
		})
		n.reactors = append(n.reactors, r)
		n.kinds = append(n.kinds, native.NewFactory(r, settings, nil))
		if w.kafkaRun {
			n.kafkaKinds = append(n.kafkaKinds, n.kafkaKind(r))
		}
	}
	n.state = nodeUp
	w.note("ready", int64(n.id), int64(n.life))
	w.ledger.started(n)
	n.tick(n.life)
}

// tick makes the reactors check their deadlines ten times a second.
func (n *node) tick(life int) {
	if n.life != life || n.state == nodeStopping {
		return
	}
	for i, r := range n.reactors {
		n.later(i, r.Tick())
		if n.life != life {
			return
		}
	}
	n.at(n.Monotonic()+100e6, func() { n.tick(life) })
}

// later schedules a reactor's turn after wait, if it needs one.
func (n *node) later(i int, wait int64) {
	if wait <= 0 {
		return
	}
	at := n.world.clock.monotonic + wait
	if due := n.reactorDue[i]; due != 0 && due <= at {
		return
	}
	n.reactorDue[i] = at
	life := n.life
	n.at(at, func() {
		if n.life != life || n.reactorDue[i] != at {
			return
		}
		n.reactorDue[i] = 0
		n.kicked[i] = false
		if i < len(n.reactors) {
			n.later(i, n.reactors[i].Turn())
		}
	})
}

func (n *node) leastConnected() int {
	counts := make([]int, len(n.reactors))
	for _, c := range n.wires {
		counts[c.reactor]++
	}
	least := 0
	for i := range counts {
		if counts[i] < counts[least] {
			least = i
		}
	}
	return least
}

func (n *node) forget(c *wire) {
	for i := range n.wires {
		if n.wires[i] == c {
			n.wires = append(n.wires[:i], n.wires[i+1:]...)
			return
		}
	}
}

// died ends a process whose shard hit a fatal error.
func (n *node) died(err error) {
	w := n.world
	w.note("died: "+err.Error(), int64(n.id), int64(n.life))
	w.faults.injected.deaths++
	w.ledger.diskFailed()
	w.ledger.processEnded()
	n.end(func() { n.files = n.files.Kill(w.random.Uint64()) })
	w.faults.afterEnd(n, err)
	if w.failed == nil {
		n.restart(w.between(10e6, 200e6))
	}
}

// kill simulates kill -9: written data survives in the page cache.
func (n *node) kill() {
	if n.state == nodeDown {
		return
	}
	w := n.world
	w.note("kill", int64(n.id), int64(n.life))
	w.faults.injected.kills++
	w.ledger.processEnded()
	n.end(func() { n.files = n.files.Kill(w.random.Uint64()) })
	n.restart(w.between(10e6, 200e6))
}

// powerCut discards unsynced writes. The node may already be down.
func (n *node) powerCut() {
	w := n.world
	fate := func() mem.Fate {
		return []mem.Fate{mem.FateRandom, mem.FateRandom, mem.FateDrop,
			mem.FateKeep}[w.random.IntN(4)]
	}
	options := mem.CrashOptions{Data: fate(), Entries: fate(), InFlight: fate(),
		SectorBytes: []int{512, 4096}[w.random.IntN(2)]}
	w.note("power cut", int64(n.id), int64(options.Data), int64(options.Entries),
		int64(options.InFlight))
	w.faults.injected.powerCuts++
	wasDown := n.state == nodeDown
	w.ledger.powerCut()
	n.end(func() { n.files = n.files.Crash(w.random.Uint64(), options) })
	if !wasDown {
		n.restart(w.between(10e6, 200e6))
	}
}

// end terminates a process abruptly. The disk is changed before the process's memory is released.
func (n *node) end(disk func()) {
	disk()
	wasUp := n.state != nodeDown
	n.life++
	n.state = nodeDown
	if n.step != nil && wasUp {
		n.step.Abandon()
	}
	n.step = nil
	wires := n.wires
	n.wires = nil
	for _, c := range wires {
		c.cut()
	}
	n.world.faults.arm(n)
}

// stop is a clean stop: SIGTERM.
func (n *node) stop() {
	if n.state != nodeUp {
		return
	}
	n.state = nodeDraining
	n.world.note("stop", int64(n.id), int64(n.life))
	n.world.faults.injected.stops++
	for _, r := range n.reactors {
		r.Drain()
	}
	n.drain(n.life, n.world.clock.monotonic+int64(20*time.Second))
}

// drain waits for requests in flight, as Server.Shutdown does.
func (n *node) drain(life int, deadline int64) {
	if n.life != life {
		return
	}
	w := n.world
	all := true
	for i, r := range n.reactors {
		all = all && r.Drained()
		n.later(i, r.Turn())
	}
	if !all && w.clock.monotonic < deadline {
		w.after(5e6, func() { n.drain(life, deadline) })
		return
	}
	for _, r := range n.reactors {
		r.SendShutdown()
	}
	for len(n.wires) > 0 {
		n.wires[0].Close()
	}
	n.state = nodeStopping
	n.leave(life, w.clock.monotonic+int64(time.Second))
}

// leave stops the shards once the reactors have released their connections' resources.
func (n *node) leave(life int, deadline int64) {
	if n.life != life {
		return
	}
	w := n.world
	for i := range n.reactors {
		if (n.reactorDue[i] != 0 || n.kicked[i]) && w.clock.monotonic < deadline {
			w.after(1e6, func() { n.leave(life, deadline) })
			return
		}
	}
	n.step.BeginStop(time.Minute)
	for i := range n.shardDue {
		n.turnAt(core.ShardID(i), w.clock.monotonic)
	}
}

// ending ends the process once every shard has stopped.
func (n *node) ending() {
	w := n.world
	for _, stopped := range n.stopped {
		if !stopped {
			return
		}
	}
	for i := range n.drivers {
		if n.drivers[i].Pending() > 0 { // wait for I/O in flight
			life := n.life
			w.after(100e3, func() {
				if n.life == life {
					n.ending()
				}
			})
			buffer := make([]*core.DiskOp, 64)
			n.drivers[i].Reap(buffer)
			return
		}
	}
	if n.step.Jobs() > 0 { // as Pool.Close does
		for n.step.RunJob() {
		}
	}
	w.note("stopped", int64(n.id), int64(n.life))
	if n.router != nil {
		for _, r := range n.router.Replication {
			r.Send()
		}
		n.router.Send()
	}
	w.stoppedClean(n)
	if err := n.step.End(); err != nil {
		w.fail("node %d: close the disks after a clean stop: %v", n.id, err)
	}
	n.life++
	n.state = nodeDown
	n.step = nil
	w.ledger.stoppedClean()
	w.faults.arm(n)
	n.restart(w.between(10e6, 200e6))
}

// answersUnderWay empties a stopped shard's rings, and returns the size in bytes of the responses
// in them.
func (n *node) answersUnderWay(shard int) (bytes int64) {
	for _, links := range n.step.Links {
		link := links[shard]
		for answer, ok := link.Answers.Pop(); ok; answer, ok = link.Answers.Pop() {
			for b := answer.Batches; b != nil; b = b.Next {
				bytes += int64(b.Bytes)
			}
		}
		for request, ok := link.Requests.Pop(); ok; request, ok = link.Requests.Pop() {
			for b := request.Batches; b != nil; b = b.Next {
				bytes += int64(b.Bytes)
			}
		}
	}
	return bytes
}

func (n *node) String() string { return fmt.Sprintf("node %d", n.id) }
