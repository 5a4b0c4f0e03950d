package main

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/workload/attributes"
	"github.com/pulsemq/pulsemq/tools/sim/workload/jobs"
	"github.com/pulsemq/pulsemq/tools/sim/workload/messages"
	"github.com/pulsemq/pulsemq/tools/sim/workload/mirror"
	"github.com/pulsemq/pulsemq/tools/sim/workload/order"
	"github.com/pulsemq/pulsemq/tools/sim/workload/pressure"
	"github.com/pulsemq/pulsemq/tools/sim/workload/replays"
	"github.com/pulsemq/pulsemq/tools/sim/workload/requests"
	"github.com/pulsemq/pulsemq/tools/sim/workload/scheduled"
	"github.com/pulsemq/pulsemq/tools/sim/workload/tiering"
	"github.com/pulsemq/pulsemq/tools/sim/workload/transactions"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// loadSpeedup lets nodes balance their shards within a second, because a run's faults last only a few.
const loadSpeedup = 40

// workload is a set of clients and their checkers. Each method returns when its phase is over.
type workload interface {
	// Start creates topics and starts clients. The faults begin when all workloads have started.
	Start()
	// Recover runs after healing, and waits until the workload makes progress again.
	Recover()
	// Check runs after the lasting faults. It lets the clients finish, and checks every guarantee.
	Check()
}

// workloadKind is an entry of -workloads.
type workloadKind struct {
	name   string
	clocks world.ClockUse
	create func(*client.Cluster, *fault.Injector) workload // nil for the messages workload and its extras
}

// workloadKinds are in the order in which a run checks them. Tiering is last, because it may destroy
// the cluster.
var workloadKinds = []workloadKind{
	{name: "messages"},
	{name: "groups"},
	{name: "queues"},
	{name: "kafka"},
	{"attributes", world.ClocksChecked, checkedWhenFull(adapt(attributes.New))},
	{"requests", world.ClocksChecked, checkedWhenFull(adapt(requests.New))},
	{"scheduled", world.ClocksChecked, adapt(scheduled.New)},
	{"jobs", world.ClocksChecked, adapt(jobs.New)},
	{"triage", world.ClocksChecked, adapt(jobs.NewTriage)},
	{"replays", world.ClocksIgnored, checkedWhenFull(adapt(replays.New))},
	{"order", world.ClocksDelayJobs, adapt(order.New)},
	{"mirror", world.ClocksIgnored, adapt(mirror.New)},
	{"transactions", world.ClocksDelayJobs, adapt(transactions.New)},
	{"tiering", world.ClocksChecked, adapt(tiering.New)},
}

// anyWorkloads in -workloads lets the seed choose.
const anyWorkloads = "any"

func adapt[W workload](create func(*client.Cluster, *fault.Injector) W) func(*client.Cluster, *fault.Injector) workload {
	return func(c *client.Cluster, f *fault.Injector) workload { return create(c, f) }
}

// fullCheck is a workload whose Check needs no new state, and so must pass on full nodes.
type fullCheck struct {
	workload
	faults *fault.Injector
}

func (c fullCheck) Check() { c.faults.WithFullMemory(c.workload.Check) }

func checkedWhenFull(create func(*client.Cluster, *fault.Injector) workload) func(*client.Cluster, *fault.Injector) workload {
	return func(c *client.Cluster, f *fault.Injector) workload { return fullCheck{create(c, f), f} }
}

// chooseWorkloads returns the names of a run's workloads.
func chooseWorkloads(w *world.World, o options) []string {
	if slices.Contains(o.faults, fault.LostBucket) {
		o.workloads = append(slices.Clone(o.workloads), "tiering")
	}
	if !slices.Contains(o.workloads, anyWorkloads) {
		return o.workloads
	}
	names := slices.DeleteFunc(slices.Clone(o.workloads), func(name string) bool { return name == anyWorkloads })
	for range 1 + w.Random.IntN(3) {
		names = append(names, world.Pick(w, workloadKinds...).name)
	}
	w.Note("workloads: " + strings.Join(names, ","))
	return names
}

// newWorkloads creates the named workloads, or the messages workload if there are no names.
func newWorkloads(f *fault.Injector, names []string) (list []workload) {
	has := func(name string) bool { return slices.Contains(names, name) }
	with := messages.Extras{Groups: has("groups"), Queues: has("queues"), Kafka: has("kafka")}
	others := slices.DeleteFunc(slices.Clone(workloadKinds), func(k workloadKind) bool { return k.create == nil || !has(k.name) })
	withMessages := len(others) == 0 || has("messages") || with != messages.Extras{}
	if !has("tiering") {
		f.Exclude(fault.LostBucket)
	}
	f.Plan.Combined = len(others) > 1 || len(others) == 1 && withMessages
	if withMessages {
		list = append(list, messages.New(f.AddWorkload("t"), f, with))
	}
	for _, k := range others {
		f.Plan.SegmentBytes = 1 << 20
		f.Plan.ClockUse = max(f.Plan.ClockUse, k.clocks)
		f.Plan.ClockJumps, f.Plan.ClockWrong = false, false
		list = append(list, k.create(f.AddWorkload(k.name), f))
	}
	return list
}

// runWorld runs the phases of a simulation. It stops at the first failure.
func runWorld(w *world.World, o options) {
	defer w.AbandonProcesses()
	if o.faultyMessages {
		w.DisturbMessages()
	}
	if o.faults == nil {
		w.OnShard = append(w.OnShard, func(o *port.Options) { o.LoadSpeedup = loadSpeedup })
	}
	if o.cutLink {
		o.faults = []string{}
	}
	f := fault.NewInjector(client.NewCluster(w), o.faults)
	if o.cutLink {
		f.FactorMin = 3 // two replicas on the ends of the link have no majority
	}
	workloads := newWorkloads(f, chooseWorkloads(w, o))
	if o.memory {
		f.LimitMemory()
		workloads = slices.Insert(workloads, 0, workload(pressure.New(f.AddWorkload("pressure"), f)))
	}
	if w.Clustered || w.Plan.Kafka {
		defer w.ReplaceEntropy()()
	}
	each := func(phase func(workload)) {
		for _, k := range workloads {
			if w.Failed == nil {
				phase(k)
			}
		}
	}
	f.Choose()
	w.StartNodes()
	each(workload.Start)
	if o.cutLink {
		w.CutLink()
	}
	f.Begin()
	w.Sleep(w.Plan.Time)
	w.Heal()
	w.Await(world.HealTime, w.AllServe)
	each(workload.Recover)
	f.RunLasting()
	each(workload.Check)
	f.LoseHistory()
	if w.Idle = true; w.Failed == nil && !w.Plan.SkipShutdown {
		w.Await(world.HealTime, func() string { return cmp.Or(f.Changed(), w.AllServe()) })
		for _, c := range append(f.Workloads, f.Cluster) {
			w.Idle = w.Idle && (c.Calm || c == f.Cluster)
			c.StopClients()
		}
	}
	if f.CheckMemoryReleased(); w.Failed == nil && !w.Plan.SkipShutdown {
		w.ShutDown()
	}
}

func workloadNames() (names []string) {
	for _, k := range workloadKinds {
		names = append(names, k.name)
	}
	return append(names, anyWorkloads)
}
