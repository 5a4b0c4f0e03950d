package main

import (
	"maps"
	"math"
	"slices"
	"strings"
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

func (w *world) chooseIncident() incident {
	switch {
	case w.cluster == nil:
		return singleNodeIncidents[w.seed%16]
	case w.only == nil:
		return clusterIncidents[w.seed%16]
	}
	if i := incident(pick(w, w.only...)); slices.Contains(clusterIncidents[:], i) {
		return i
	}
	return noIncident
}

// wipeReplica removes a node's replica of an output partition. The log's start has been compacted or
// deleted by then, so the node needs a copy.
func (r *transactionRun) wipeReplica() {
	n, o := pick(r.world, r.nodes...), pick(r.world, r.outputs[:]...)
	dir := o.dir()
	n.kill()
	r.withoutDiskFaults(n, func() {
		if n.files.Rename(dir, strings.ReplaceAll(dir, "/", "-")) == nil { // the node may have no replica
			r.notef("%v loses its replica of %v", n, o.history)
			r.losses++
		}
	})
}

// runLastingIncident runs the incidents that need all nodes. The other faults of the brokers end
// first, but those of the clients continue.
func (r *transactionRun) runLastingIncident() {
	if r.incident != lastingFullDisks && r.incident != forcedRecovery {
		return
	}
	r.heal()
	r.messages.suspend()
	r.healed = false
	r.await(clusterHealTime, r.allServe)
	r.await(clusterHealTime, r.changed)
	switch {
	case r.failed != nil:
	case r.incident == lastingFullDisks:
		r.endTransactionsOnFullDisks()
	case r.lossy:
		r.abandonWithLoss()
	default:
		r.loseNodesSafely(r.abandonAndRetire)
	}
}

// endTransactionsOnFullDisks fills some disks, and then kills the clients. Their transactions must
// end while the disks are still full.
func (r *transactionRun) endTransactionsOnFullDisks() {
	undo, rejected := r.fill(), r.counts.transactions[eventDiskFull]
	r.until(r.clock.monotonic+5500e6, func() bool { // a node checks its free space every 5 seconds
		return r.counts.transactions[eventDiskFull] > rejected+10
	})
	running := r.endAllTransactions()
	undo()
	r.count(eventEndedOnFullDisks)
	for _, a := range running {
		a.finished = false
		a.startInstance()
	}
}

// endAllTransactions kills the clients, and waits until no transaction is open. It returns the
// applications that were running.
func (r *transactionRun) endAllTransactions() []*application {
	running, ended := r.stopApplications(), false
	for _, a := range running {
		if a.kind.resumes() { // its timeout is too long to wait for
			r.every(500e6, func() bool {
				if !ended {
					a.newest.abortOpenTransaction()
				}
				return !ended
			})
		}
	}
	r.until(r.clock.monotonic+100e6, nil)
	r.awaitNothingOpen()
	ended = true
	return running
}

// stopApplications kills all instances, and returns the applications that were running.
func (r *transactionRun) stopApplications() (running []*application) {
	for _, a := range r.applications {
		if !a.finished {
			a.finished, running = true, append(running, a)
		}
		for _, w := range slices.Clone(a.mishaps.held) { // a reset causes a retry, which may change the list
			w.reset()
		}
		for _, i := range a.instances {
			i.stop()
		}
	}
	return running
}

// abandonAndRetire recovers from the loss of nodes. Coordinators may then retire any producer ID
// that they have issued so far.
func (r *transactionRun) abandonAndRetire(lost, survivors []*node) {
	r.count(eventForcedRecovery)
	r.retiredUntil = math.MaxInt64
	r.abandon(lost, survivors)
	r.retiredUntil = r.clock.monotonic
}

// abandonWithLoss lets some nodes commit transactions without the others, and then destroys them.
// A recent transaction may now be partly applied, but only if its client asked to commit it. Older
// transactions must pass every check, and so must new applications with the same transactional IDs.
func (r *transactionRun) abandonWithLoss() {
	r.losesHistory = true
	r.admin = r.newClient("admin")
	r.once(atRest, func() {})
	r.await(clusterHealTime, r.changed)
	r.await(clusterHealTime, r.settled)
	safeUntil := r.clock.monotonic
	r.until(safeUntil+500e6, nil) // so that every replica gets the markers
	lost, survivors := r.chooseLost()
	if r.failed != nil {
		return
	}
	lasts := r.between(500e6, 2500e6)
	for _, doomed := range lost {
		for _, n := range survivors {
			r.cut(doomed, n, lasts+100e6)
			r.cut(n, doomed, lasts+100e6)
		}
	}
	commits := r.counts.transactions[eventCommit]
	r.until(r.clock.monotonic+lasts, nil)
	r.counts.transactions[eventCommitLost] += r.counts.transactions[eventCommit] - commits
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
	r.abandonAndRetire(lost, survivors)
	for _, a := range running {
		r.newApplication(a.kind).start()
	}
	r.addBystanders()
	r.until(r.clock.monotonic+500e6, nil)
}
