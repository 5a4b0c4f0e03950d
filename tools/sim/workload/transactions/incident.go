package transactions

import (
	"maps"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// incident is a severe fault. A run has at most one, because two could exceed a cluster's fault
// tolerance. Its value is the name that selects it in -faults.
type incident string

const (
	noIncident       incident = ""
	corruptEntry     incident = "flip"
	wipedReplica     incident = "replace"
	lastingFullDisks incident = "fill"
	forcedRecovery   incident = "force"
)

// Consecutive seeds take turns, so that a short series of runs has every incident.
var (
	singleNodeIncidents = [16]incident{2: corruptEntry, 5: lastingFullDisks, 10: corruptEntry}
	clusterIncidents    = [16]incident{1: wipedReplica, 2: corruptEntry, 3: forcedRecovery, 5: lastingFullDisks,
		6: corruptEntry, 8: wipedReplica, 10: corruptEntry, 12: forcedRecovery, 13: wipedReplica, 14: corruptEntry}
)

func chooseIncident(w *fault.Injector) incident {
	switch {
	case !w.Clustered && (w.Only != nil || w.Plan.Combined): // the only copy of an entry may be another workload's
		if w.Only != nil && slices.Contains(w.Only, string(lastingFullDisks)) {
			return lastingFullDisks
		}
		return noIncident
	case !w.Clustered:
		return singleNodeIncidents[w.Seed%16]
	case w.Only == nil:
		return clusterIncidents[w.Seed%16]
	}
	if len(w.Only) == 0 {
		return noIncident
	}
	if i := incident(world.Pick(w.World, w.Only...)); slices.Contains(clusterIncidents[:], i) {
		return i
	}
	return noIncident
}

// wipeReplica removes a node's replica of an output partition. The log's start has been compacted or
// deleted by then, so the node needs a copy.
func (r *Run) wipeReplica() {
	n, o := world.Pick(r.World, r.Nodes...), world.Pick(r.World, r.outputs[:]...)
	dir := o.dir()
	n.Kill()
	r.WithoutDiskFaults(n, func() {
		if n.Files.Rename(dir, strings.ReplaceAll(dir, "/", "-")) == nil { // the node may have no replica
			r.notef("%v loses its replica of %v", n, o.History)
			r.Losses++
		}
	})
}

// runLastingIncident runs the incidents that need all nodes. The other faults of the brokers end
// first, but those of the clients continue.
func (r *Run) runLastingIncident() {
	if r.incident != lastingFullDisks && r.incident != forcedRecovery {
		return
	}
	r.Messages.Suspend()
	r.Healed = false
	r.Await(world.HealTime, r.AllServe)
	r.Await(world.HealTime, r.Changed)
	switch {
	case r.Failed != nil:
	case r.incident == lastingFullDisks:
		r.endTransactionsOnFullDisks()
	case r.lossy:
		r.abandonWithLoss()
	default:
		r.faults.LoseNodesSafely()
	}
}

// endTransactionsOnFullDisks fills some disks, and then kills the clients. Their transactions must
// end while the disks are still full.
func (r *Run) endTransactionsOnFullDisks() {
	undo, rejected := r.faults.Fill(), r.Counts[eventDiskFull]
	r.Until(r.Clock.Elapsed+5500e6, func() bool { // a node checks its free space every 5 seconds
		return r.Counts[eventDiskFull] > rejected+10
	})
	running := r.endAllTransactions()
	undo()
	r.Count(eventEndedOnFullDisks)
	for _, a := range running {
		a.finished = false
		a.startInstance()
	}
}

// endAllTransactions kills the clients, and waits until no transaction is open. It returns the
// applications that were running.
func (r *Run) endAllTransactions() []*application {
	running, ended := r.stopApplications(), false
	for _, a := range running {
		if a.kind.resumes() { // its timeout is too long to wait for
			r.Every(500e6, func() bool {
				if !ended {
					a.newest.abortOpenTransaction()
				}
				return !ended
			})
		}
	}
	r.Sleep(100e6)
	r.awaitNothingOpen()
	ended = true
	return running
}

// stopApplications kills all instances, and returns the applications that were running.
func (r *Run) stopApplications() (running []*application) {
	for _, a := range r.applications {
		if !a.finished {
			a.finished, running = true, append(running, a)
		}
		for _, w := range slices.Clone(a.mishaps.held) { // a reset causes a retry, which may change the list
			w.Reset()
		}
		for _, i := range a.instances {
			i.stop()
		}
	}
	return running
}

// abandonWithLoss lets some nodes commit transactions without the others, and then destroys them.
// A recent transaction may now be partly applied, but only if its client asked to commit it. Older
// transactions must pass every check, and so must new applications with the same transactional IDs.
func (r *Run) abandonWithLoss() {
	r.faults.LosesHistory = true
	r.ForgetClients()
	r.Once(client.AtRest, func() {})
	r.Await(world.HealTime, r.Changed)
	r.Await(world.HealTime, r.Settled)
	safeUntil := r.Clock.Elapsed
	r.Until(safeUntil+500e6, nil) // so that every replica gets the markers
	lost, survivors := r.faults.ChooseLost()
	if r.Failed != nil {
		return
	}
	lasts := r.Between(500e6, 2500e6)
	for _, doomed := range lost {
		for _, n := range survivors {
			r.Cut(doomed, n, lasts+100e6)
			r.Cut(n, doomed, lasts+100e6)
		}
	}
	commits := r.Counts[EventCommit]
	r.Sleep(lasts)
	r.Counts[eventCommitLost] += r.Counts[EventCommit] - commits
	running := r.stopApplications()
	for _, a := range r.applications {
		a.watcher.disconnect()
	}
	for _, result := range r.results {
		if result.endedBy(safeUntil) {
			continue
		}
		result.uncertain, result.seen = true, false
		for _, t := range result.attempts {
			t.knownCommitted, t.knownAborted = false, false
		}
	}
	for _, o := range r.outputs {
		maps.DeleteFunc(o.stored, func(_ int64, b *resultBatch) bool { return b.result.uncertain })
		o.storedEnd = 0
	}
	r.faults.Abandon(lost, survivors)
	for _, a := range running {
		r.newApplication(a.kind).start()
	}
	r.addBystanders()
	r.Sleep(500e6)
}
