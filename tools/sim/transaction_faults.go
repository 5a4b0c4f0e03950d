package main

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// transactionFaults are the cluster faults of transaction runs. Those that depose a leader quickly
// are listed several times.
var transactionFaults = []string{"kill", "kill", "stop", "power", "power", "blackout", "split", "cut",
	"reject", "reject", "reject", "reset", "delay", "pause", "clock", "fill", "stuck", "disk", "full",
	"flip", "move", "move", "replace", "force"}

// chooseTransactionFaults replaces a cluster's kinds of fault.
func (r *transactionRun) chooseTransactionFaults() {
	if r.world.cluster == nil {
		r.losses = 2 // one node has no quorum to make up for a missing fsync
		if len(r.plan.ends) == 0 {
			r.plan.ends = []string{"power"}
		}
		return
	}
	names := transactionFaults
	if r.only != nil {
		names = r.only
	}
	r.kinds, r.factorMin = nil, 0
	if r.incident != noIncident && r.incident != lastingFullDisks {
		r.factorMin = 3
	}
	for range 1 + r.random.IntN(4) {
		name := pick(r.world, names...)
		f := clusterFaultNamed(name)
		if name == "flip" || name == "replace" {
			r.factorMin = 3
		}
		r.kinds = append(r.kinds, f)
	}
}

func (r *transactionRun) beginTransactionFaults() {
	r.impatient = true
	switch r.incident {
	case corruptEntry:
		inCoordinator := r.chance(3)
		r.after(r.between(0, r.plan.time*2/3), func() { r.corruptSoon(inCoordinator) })
	case wipedReplica:
		r.after(r.between(r.plan.time*2/3, r.plan.time), r.wipeReplica)
	}
	if r.world.cluster != nil {
		r.faults.on, r.hadSingle = true, r.incident != noIncident
		r.faults.later(200e6, 1500e6, r.strike)
		return
	}
	// A failed read of the only replica would make jobs dead.
	usesQueue := r.queueReader != nil ||
		slices.ContainsFunc(r.applications, func(a *application) bool { return a.kind == nativeQueue })
	r.plan.diskFaults = r.plan.diskFaults && !usesQueue
	r.faults.begin()
}

// strikeLeader injects a fault at a node that is handling a request. Half of the time, it only moves
// the leadership of the request's partition.
func (r *transactionRun) strikeLeader(to destination, n *node) {
	switch {
	case !r.faults.on || r.allServe() != "":
	case r.world.cluster == nil:
		if r.chance(3) {
			pick(r.world, n.kill, n.powerCut)()
		}
	case r.chance(2):
		f := pick(r.world, r.kinds...)
		r.note("fault: "+f.name, int64(n.id))
		f.do(r.cluster, n)
	default:
		number, _ := to.in(r.newestView())
		if p := r.admin.anyNode(); p != nil {
			p.ask(&proto.AlterClusterRequest{Action: proto.ClusterActionTransferLeader, Topic: to.topic,
				Partition: number, NodeID: uint32(r.other(n).id)}, func(m proto.Message, _ *proto.Error) {
				if m != nil {
					r.count(eventLeaderTransfer)
				}
			})
		}
	}
}

// endFaults heals the run, and delivers the requests that are still held in the network.
func (r *transactionRun) endFaults() {
	r.heal()
	r.messages.suspend()
	r.impatient = false
	for _, a := range r.applications {
		for _, w := range a.mishaps.held {
			r.release(w)
		}
		a.mishaps.held = nil
	}
}
