package world

import (
	"cmp"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/netio/kafka"
	"github.com/pulsemq/pulsemq/netio/native"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/shard/port"
)

type nodeState uint8

const (
	NodeDown nodeState = iota
	nodeStarting
	NodeUp
	nodeDraining
	nodeStopping
)

func (s nodeState) String() string {
	return [...]string{"down", "starting", "up", "draining", "stopping"}[s]
}

// Node is one broker. Its disk persists across restarts. A "life" is one process, from start to
// exit.
type Node struct {
	World *World
	ID    core.NodeID
	Files *mem.FS
	Life  int
	State nodeState

	Config     core.Config
	Step       *loop.Stepwise
	drivers    []*mem.Driver
	reactors   []*netio.Reactor
	kinds      []netio.SessionFactory // session kinds, by reactor
	kafkaKinds []netio.SessionFactory
	Wires      []*Wire

	shardDue   []int64 // time of each shard's next turn; 0 if none
	busyTurns  []int64 // turns since each shard last slept
	stopped    []bool
	reactorDue []int64
	kicked     []bool // by reactor
	jobDue     bool

	failures   int          // starts that failed in a row
	StartErr   error        // of the last start that failed
	RejectedIn int          // the life whose start last rejected a partition
	Rules      []*mem.Fault // disk fault rules

	Device         *mem.Device // the speed of its disk in a load run; otherwise nil
	Link           Link
	Turns, Wakeups int64 // of its shards

	membership
	slowness
	nodeMemory
}

// kicker wakes a reactor.
type kicker struct {
	node    *Node
	life    int
	reactor int
}

// Kick gives the reactor a turn soon.
func (k *kicker) Kick() {
	if n := k.node; n.Life == k.life && !n.kicked[k.reactor] {
		n.kicked[k.reactor] = true
		n.later(k.reactor, n.World.Between(1e3, 30e3))
	}
}

// disks adapts the node's disk to loop.Options.
type disks struct{ node *Node }

// FS is the blocking view.
func (d disks) FS() core.FS { return d.node.Files }

// Driver makes a shard's driver.
func (d disks) Driver(core.Waker) (core.DiskDriver, error) {
	w := d.node.World
	driver := d.node.Files.Driver(mem.DriverOptions{
		Clock: w.Clock, Reorder: w.Plan.reorder, Seed: w.Random.Uint64(), LatencyMin: 5e3,
		LatencyMax: w.Plan.DiskLatencyMax, Device: d.node.Device,
		IgnoresFUA: true, TrustFUA: d.node.Config.Storage.TrustFUA,
	})
	d.node.drivers = append(d.node.drivers, driver)
	return driver, nil
}

// Start begins a process.
func (n *Node) Start() {
	w, p := n.World, &n.World.Plan
	n.Life++
	n.State, n.SlowCause = nodeStarting, ""
	n.Config = p.Config(n.ID)
	n.Config.Broker.Shards = cmp.Or(n.Shards, p.Shards)

	shards, reactors := n.Config.Broker.Shards, n.Config.Broker.Reactors
	n.drivers, n.reactors, n.Wires = nil, nil, nil
	n.shardDue, n.stopped = make([]int64, shards), make([]bool, shards)
	n.busyTurns = make([]int64, shards)
	n.reactorDue, n.kicked, n.jobDue = make([]int64, reactors), make([]bool, reactors), false
	w.Note("start", int64(n.ID), int64(n.Life), int64(shards), int64(reactors))
	life := n.Life
	if w.Seed%3 == 0 {
		n.Config.Producer.Overload = core.OverloadReject
	}
	options := loop.StepOptions{
		Options: loop.Options{Config: &n.Config, Disks: disks{n}, Clock: n, Log: n.Log()},
		Random:  w.Source(), Kicked: func(id core.ShardID) {
			if n.Life == life {
				n.Wakeups++
				n.turnAt(id, w.Clock.Elapsed+w.Between(500, 20e3))
			}
		},
		Intercept:    w.Messages.interceptor(n),
		RequestSlots: p.RequestSlots, ResponseSlots: p.ResponseSlots, MessageSlots: p.MessageSlots,
		JobsMax: p.jobsMax,

		IngestBytes: p.IngestBytes, LocalBytes: p.LocalBytes, HoldBytes: p.HoldBytes,
		CacheBytes: p.CacheBytes, NoPoison: p.Light, ScheduleBytes: p.ScheduleBytes,
		Inline: w.Seed%2 == 1, BurstBytes: int64(w.Seed%5) << 19,
	}
	options.Spaced = true
	n.join(&options)
	if p.olderFrames {
		options.HistoryBytes = p.CacheBytes
	}
	if w.Bucket != nil {
		n.Config.Remote.URL, options.Bucket = "s3://simulated", w.Bucket.driver(n)
	}
	options.Adjust = func(o *port.Options) {
		if p.Pressure != nil {
			o.Pressure = &n.pressures[o.Shard]
		}
		for _, hook := range w.OnShard {
			hook(o)
		}
	}
	for _, hook := range w.OnStart {
		hook(n, &options)
	}
	n.limitMemory(&options)
	step, err := loop.StartStepwise(options)
	if err != nil {
		w.Note("start failed: "+err.Error(), int64(n.ID), int64(n.Life))
		n.startFailed(err)
		return
	}
	n.Step, step.OnJob = step, w.OnJob
	for i, links := range step.Links {
		for _, link := range links {
			link.Reactor, link.Shard = &kicker{n, life, i}, shardKicker{n, link.Shard}
		}
	}
	for i := range n.shardDue {
		n.turnAt(core.ShardID(i), w.Clock.Elapsed)
	}
}

// startFailed checks that startup had a valid reason to fail, and retries.
func (n *Node) startFailed(err error) {
	w := n.World
	n.Life++
	n.State, n.StartErr = NodeDown, err
	n.failures++
	w.Exited(ExitCrash)
	n.Files = n.Files.Kill(w.Random.Uint64()) // closes open files, but keeps written data
	w.afterEnd(n, err)
	if w.Failed != nil {
		return
	}
	if n.failures > 20 && !w.Clustered && !w.Plan.LongOutage { // those runs have their own deadlines
		w.Fail("node %d does not start: %v", n.ID, err)
		return
	}
	n.restart(w.Between(10e6, 100e6))
}

// shardKicker handles the effects of a kick, which may run the shard's turn itself.
type shardKicker struct {
	node  *Node
	shard mail.Kicker
}

func (k shardKicker) Kick() {
	k.shard.Kick()
	k.node.work()
	k.node.watchView()
}

// turnAt schedules a shard's turn at a time, unless one is due earlier.
func (n *Node) turnAt(id core.ShardID, at int64) {
	if due := n.shardDue[id]; due != 0 && due <= at || n.stopped[id] {
		return
	}
	n.shardDue[id] = at
	life := n.Life
	n.at(at, func() {
		if n.Life == life && n.shardDue[id] == at {
			n.shardDue[id] = 0
			n.turn(id)
		}
	})
}

// turn is one turn of a shard.
func (n *Node) turn(id core.ShardID) {
	w := n.World
	n.Turns++
	sleep, ended, err := n.Step.Turn(id)
	if err != nil {
		n.died(err)
		return
	}
	n.work()
	n.watchView()
	for _, hook := range w.OnTurn {
		hook(n)
	}
	if ended {
		n.stopped[id] = true
		w.Note("shard stopped", int64(n.ID), int64(id))
		n.ending()
		return
	}
	switch {
	case n.State != nodeStarting || !n.Step.Ready():
	case n.Step.Migrating(): // loop.Start restarts such a node
		n.State = nodeStopping
		n.leave(n.Life, w.Clock.Elapsed)
	default:
		n.ready()
	}
	at := w.Clock.Elapsed + w.Between(500, 10e3)
	if n.busyTurns[id]++; w.Clustered && n.Device == nil && n.busyTurns[id] > 32 {
		// The shard is polling a full ring or queue, which may last for seconds, so back off.
		at += min(n.busyTurns[id]*2e3, 1e6)
	}
	if sleep > 0 {
		n.busyTurns[id] = 0
		if w.Plan.Light {
			sleep = max(sleep, 20e6) // timers fire late, which skips most idle turns
		}
		at = w.Clock.Elapsed + sleep
		if due, pending := n.drivers[id].Due(); pending {
			at = min(at, max(due, w.Clock.Elapsed+500))
		}
	}
	n.turnAt(id, at)
}

// work schedules the workers' next job, if there is one.
func (n *Node) work() {
	if n.jobDue || n.Step.Jobs() == 0 {
		return
	}
	n.jobDue = true
	life := n.Life
	n.World.After(n.World.Between(10e3, n.World.Plan.JobDelayMax), func() {
		if n.Life != life {
			return
		}
		n.jobDue = false
		n.Step.RunJob()
		n.work()
	})
}

// ready opens the node to clients.
func (n *Node) ready() {
	w := n.World
	if n.Restored {
		w.Fail("%v is ready on an old copy of its data directory", n)
	}
	n.failures = 0
	settings := native.NewSettings(&n.Config, w.Plan.WindowBudget/int64(len(n.Step.Links)))
	n.kinds, n.kafkaKinds = nil, nil
	for i, links := range n.Step.Links {
		r := netio.NewReactor(netio.ReactorOptions{
			Index: i, Settings: netio.NewSettings(&n.Config), Clock: n, Views: n.Step.Views,
			Links: links, Memory: n.pool,
		})
		n.reactors = append(n.reactors, r)
		n.kinds = append(n.kinds, native.NewFactory(r, settings, nil))
		if w.Plan.Kafka {
			n.kafkaKinds = append(n.kafkaKinds,
				kafka.NewListener(&n.Config, func(core.NodeID) bool { return false }, nil).NewFactory(r))
		}
	}
	n.State = NodeUp
	w.Note("ready", int64(n.ID), int64(n.Life))

	n.tick(n.Life)
}

// tick makes the reactors check their deadlines ten times a second.
func (n *Node) tick(life int) {
	if n.Life != life || n.State == nodeStopping {
		return
	}
	for i, r := range n.reactors {
		n.later(i, r.Tick())
		if n.Life != life {
			return
		}
	}
	n.checkHeap()
	n.at(n.Monotonic()+100e6, func() { n.tick(life) })
}

// later schedules a reactor's turn after wait, if it needs one.
func (n *Node) later(i int, wait int64) {
	if wait <= 0 {
		return
	}
	at := n.World.Clock.Elapsed + wait
	if due := n.reactorDue[i]; due != 0 && due <= at {
		return
	}
	n.reactorDue[i] = at
	life := n.Life
	n.at(at, func() {
		if n.Life != life || n.reactorDue[i] != at {
			return
		}
		n.reactorDue[i] = 0
		n.kicked[i] = false
		if i < len(n.reactors) {
			n.later(i, n.reactors[i].Turn())
		}
	})
}

func (n *Node) leastConnected() int {
	counts := make([]int, len(n.reactors))
	for _, c := range n.Wires {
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

func (n *Node) forget(c *Wire) {
	for i := range n.Wires {
		if n.Wires[i] == c {
			n.Wires = append(n.Wires[:i], n.Wires[i+1:]...)
			return
		}
	}
}

// died ends a process whose shard hit a fatal error.
func (n *Node) died(err error) {
	w := n.World
	w.Note("died: "+err.Error(), int64(n.ID), int64(n.Life))
	w.Count(countDeaths)
	w.Exited(ExitPowerLoss) // a failed disk may have lost what was not synced
	n.end(func() { n.Files = n.Files.Kill(w.Random.Uint64()) })
	w.afterEnd(n, err)
	if w.Failed == nil {
		n.restart(w.Between(10e6, 200e6))
	}
}

// Kill simulates kill -9: written data survives in the page cache.
func (n *Node) Kill() {
	if n.State == NodeDown {
		return
	}
	w := n.World
	w.Note("kill", int64(n.ID), int64(n.Life))
	w.Count(countKills)
	w.Exited(ExitCrash)
	n.end(func() { n.Files = n.Files.Kill(w.Random.Uint64()) })
	n.restart(w.Between(10e6, 200e6))
}

// PowerCut discards unsynced writes. The node may already be down.
func (n *Node) PowerCut() {
	w := n.World
	fate := func() mem.Fate {
		return []mem.Fate{mem.FateRandom, mem.FateRandom, mem.FateDrop,
			mem.FateKeep}[w.Random.IntN(4)]
	}
	options := mem.CrashOptions{Data: fate(), Entries: fate(), InFlight: fate(),
		SectorBytes: []int{512, 4096}[w.Random.IntN(2)]}
	w.Note("power cut", int64(n.ID), int64(options.Data), int64(options.Entries),
		int64(options.InFlight))
	w.Count(CountPowerCuts)
	wasDown := n.State == NodeDown
	w.Exited(ExitPowerLoss)
	n.end(func() { n.Files = n.Files.Crash(w.Random.Uint64(), options) })
	if !wasDown {
		n.restart(w.Between(10e6, 200e6))
	}
}

// end terminates a process abruptly. The disk is changed before the process's memory is released.
func (n *Node) end(disk func()) {
	disk()
	wasUp := n.State != NodeDown
	n.Life++
	n.State = NodeDown
	if n.Step != nil && wasUp {
		n.Step.Abandon()
	}
	n.Step = nil
	wires := n.Wires
	n.Wires = nil
	for _, c := range wires {
		c.cut()
	}
	n.World.arm(n)
}

// Stop is a clean stop: SIGTERM.
func (n *Node) Stop() {
	if n.State != NodeUp {
		return
	}
	n.State = nodeDraining
	n.World.Note("stop", int64(n.ID), int64(n.Life))
	n.World.Count(countStops)
	for _, r := range n.reactors {
		r.Drain()
	}
	n.drain(n.Life, n.World.Clock.Elapsed+int64(20*time.Second))
}

// drain waits for requests in flight, as Server.Shutdown does.
func (n *Node) drain(life int, deadline int64) {
	if n.Life != life {
		return
	}
	w := n.World
	all := true
	for i, r := range n.reactors {
		all = all && r.Drained()
		n.later(i, r.Turn())
	}
	if !all && w.Clock.Elapsed < deadline {
		w.After(5e6, func() { n.drain(life, deadline) })
		return
	}
	for _, r := range n.reactors {
		r.SendShutdown()
	}
	for len(n.Wires) > 0 {
		n.Wires[0].Close()
	}
	n.State = nodeStopping
	n.leave(life, w.Clock.Elapsed+int64(time.Second))
}

// leave stops the shards once the reactors have released their connections' resources.
func (n *Node) leave(life int, deadline int64) {
	if n.Life != life {
		return
	}
	w := n.World
	for i := range n.reactors {
		if (n.reactorDue[i] != 0 || n.kicked[i]) && w.Clock.Elapsed < deadline {
			w.After(1e6, func() { n.leave(life, deadline) })
			return
		}
	}
	n.Step.BeginStop(time.Minute)
	for i := range n.shardDue {
		n.turnAt(core.ShardID(i), w.Clock.Elapsed)
	}
}

// ending ends the process once every shard has stopped.
func (n *Node) ending() {
	w := n.World
	for _, stopped := range n.stopped {
		if !stopped {
			return
		}
	}
	for i := range n.drivers {
		if n.drivers[i].Pending() > 0 { // wait for I/O in flight
			life := n.Life
			w.After(100e3, func() {
				if n.Life == life {
					n.ending()
				}
			})
			buffer := make([]*core.DiskOp, 64)
			n.drivers[i].Reap(buffer)
			return
		}
	}
	if n.Step.Jobs() > 0 { // as Pool.Close does
		for n.Step.RunJob() {
		}
	}
	w.Note("stopped", int64(n.ID), int64(n.Life))
	if n.Router != nil {
		for _, r := range n.Router.Replication {
			r.Send()
		}
		n.Router.Send()
	}
	w.stoppedClean(n)
	if err := n.Step.End(); err != nil {
		w.Fail("node %d: close the disks after a clean stop: %v", n.ID, err)
	}
	n.Life++
	n.State = NodeDown
	n.Step = nil
	w.Exited(ExitClean)
	w.arm(n)
	n.restart(w.Between(10e6, 200e6))
}

// responsesInFlight empties a stopped shard's rings, and returns the memory of the responses in them.
func (n *Node) responsesInFlight(shard int) (bytes int64) {
	seen := map[*core.Slab]bool{}
	count := func(b *mail.Batches) {
		for ; b != nil; b = b.Next {
			bytes += port.Pinned(b.Slabs, b.Bytes)
			for _, slab := range b.Slabs {
				if seen[slab] {
					bytes -= int64(len(slab.Bytes))
				}
				seen[slab] = true
			}
		}
	}
	for _, links := range n.Step.Links {
		link := links[shard]
		for response, ok := link.Responses.Pop(); ok; response, ok = link.Responses.Pop() {
			count(response.Batches)
		}
		for request, ok := link.Requests.Pop(); ok; request, ok = link.Requests.Pop() {
			count(request.Batches)
		}
	}
	return bytes
}

func (n *Node) String() string { return fmt.Sprintf("node %d", n.ID) }
