package transactions

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

func (r *Run) beginTransactionFaults() {
	r.impatient, r.Disrupted = true, r.incident != noIncident
	switch r.incident {
	case corruptEntry:
		inCoordinator := r.Chance(3)
		r.After(r.Between(0, r.Plan.Time*2/3), func() { r.corruptSoon(inCoordinator) })
	case wipedReplica:
		r.After(r.Between(r.Plan.Time*2/3, r.Plan.Time), r.wipeReplica)
	}
}

// strikeLeader injects a fault at a node that is handling a request. Half of the time, it only moves
// the leadership of the request's partition.
func (r *Run) strikeLeader(to client.Destination, n *world.Node) {
	switch {
	case !r.FaultsOn || r.AllServe() != "":
	case !r.Clustered && r.faults.Only == nil:
		if r.Chance(3) {
			world.Pick(r.World, n.Kill, n.PowerCut)()
		}
	case !r.Clustered || r.Chance(2):
		r.faults.StrikeAt(n)
	default:
		number, _ := to.In(r.NewestView())
		if p := r.Admin.AnyNode(); p != nil {
			p.Request(&proto.AlterClusterRequest{Action: proto.ClusterActionTransferLeader, Topic: to.Topic,
				Partition: number, NodeID: uint32(r.faults.Other(n).ID)}, func(m proto.Message, _ *proto.Error) {
				if m != nil {
					r.Count(eventLeaderTransfer)
				}
			})
		}
	}
}

// Recover runs the lasting incident, if any, and then delivers the requests that are still held in the network.
func (r *Run) Recover() {
	r.runLastingIncident()
	r.Heal()
	r.Messages.Suspend()
	r.impatient = false
	for _, a := range r.applications {
		for _, w := range a.mishaps.held {
			r.release(w)
		}
		a.mishaps.held = nil
	}
}

// planFaults favors the faults that depose a leader quickly. An incident replaces the other severe
// faults.
func (r *Run) planFaults() {
	r.faults.Favor("kill", "kill", "power", "power", "reject", "reject", "reject", "move", "move", "delete")
	if len(r.Plan.Ends) == 0 && r.faults.Only == nil {
		r.Plan.Ends = []string{"power"}
	}
	if r.incident == noIncident {
		return
	}
	r.faults.Exclude(string(lastingFullDisks), string(forcedRecovery))
	if r.Clustered && r.incident != lastingFullDisks {
		r.FactorMin = 3
	}
}
