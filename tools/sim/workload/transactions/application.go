package transactions

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// clientKind is the way in which an application uses transactions.
type clientKind int

const (
	// kafkaNew uses KIP-890: it sends no AddPartitionsToTxn, and each EndTxn gives it a new epoch.
	kafkaNew clientKind = iota
	// kafkaOld keeps its epoch, and asks for a new one only after a batch has failed (KIP-360).
	kafkaOld
	// kafkaReusing is like kafkaOld, but after a failed batch it reuses that batch's sequence, as
	// kafkajs does.
	kafkaReusing
	// resumingNew writes like kafkaNew. It then commits twice from new connections, as a Flink job
	// does that is restored from a checkpoint.
	resumingNew
	// resumingOld does the same, but writes like kafkaOld.
	resumingOld
	// nativeStream commits a consumer group's offsets with the native protocol.
	nativeStream
	// nativeQueue acknowledges jobs with the native protocol.
	nativeQueue
	clientKinds
)

func (k clientKind) String() string {
	return [...]string{kafkaNew: "kafka-new", kafkaOld: "kafka-old", kafkaReusing: "kafka-reusing",
		resumingNew: "resuming-new", resumingOld: "resuming-old", nativeStream: "native-stream",
		nativeQueue: "native-queue"}[k]
}

func (k clientKind) oldProtocol() bool { return k == kafkaOld || k == kafkaReusing || k == resumingOld }
func (k clientKind) resumes() bool     { return k == resumingNew || k == resumingOld }
func (k clientKind) native() bool      { return k == nativeStream || k == nativeQueue }

// inputsUnderFaults limits the inputs that an application uses before the run is healed. The others
// remain for showing that it can still commit.
const inputsUnderFaults = inputsPerPartition - 40

// application is a program that runs as a series of instances. A replaced instance may keep running
// as a zombie.
type application struct {
	*Run
	mishaps       *mishaps
	kind          clientKind
	name          string
	group         string
	timeoutMillis int32 // of a transaction
	thinkTime     int64 // the longest pause between transactions

	instances  []*instance
	watcher    *caller // polls the group's offsets
	newest     *instance
	results    []*result
	inputsUsed int // by the transactions that were asked to commit
	// finished is set once it has committed a transaction that began after healing, or was replaced.
	finished bool
	change   groupChange
}

func (r *Run) newApplication(kind clientKind) *application {
	w, name := r.World, fmt.Sprint(kind, "-", len(r.applications))
	a := &application{Run: r, kind: kind, name: name, group: name, mishaps: r.chooseMishaps(),
		watcher:       r.newCaller(),
		timeoutMillis: world.Pick[int32](w, 300, 1500, 1500), thinkTime: world.Pick[int64](w, 100e6, 300e6)}
	r.applications = append(r.applications, a)
	return a
}

func (a *application) start() {
	a.startInstance()
	if a.kind.resumes() {
		// A transaction that a checkpoint depends on must never be aborted.
		a.timeoutMillis, a.mishaps.operatorAbort = 600_000, 0
		return
	}
	if a.kind != nativeQueue {
		a.watchOffsets()
	} else if a.Chance(2) { // a second worker gets the jobs whose leases run out
		a.startInstance()
	}
	if a.Chance(2) {
		a.Repeat(10e6, world.Pick[int64](a.World, 400e6, 1500e6), a.replaceInstance)
	}
}

// chooseMishaps makes a few kinds of mishap common, so that rare combinations occur in some runs.
func (r *Run) chooseMishaps() *mishaps {
	w := r.World
	m := &mishaps{lateResponse: world.Pick(w, 0, 0.02, 0.15), pause: world.Pick(w, 0, 0.01, 0.04),
		staleLeader: world.Pick(w, 0, 0.2, 0.6), giveUp: world.Pick(w, 0, 0.3, 0.9), abort: world.Pick(w, 0, 0.1, 0.3),
		brokerFault: world.Pick(w, 0, 0.01, 0.04), operatorAbort: world.Pick(w, 0, 0, 0.2), groupChange: world.Pick(w, 0, 0, 0.15),
		slowJob: world.Pick(w, 0, 0.1, 0.3)}
	for i := range m.lateRequest {
		m.lateRequest[i] = world.Pick(w, 0, 0, 0.03, 0.1, 0.25)
	}
	return m
}

func (a *application) replaceInstance() {
	if a.finished {
		return
	}
	if old := a.newest; a.Chance(3) {
		a.Count(eventCrash)
		a.startInstance()
		old.stop()
	} else {
		a.Count(eventZombie)
		a.startInstance()
	}
}

// instance is one process of an application.
type instance struct {
	*caller
	app      *application
	name     string
	id       string // the transactional ID
	protocol protocol

	producer         core.Producer
	sequences        [2]int32 // by output partition
	scratchSequences map[*output]int32
	positions        [2]int64 // by input partition
	aborted          *result  // of the last transaction, if that was aborted

	inTransaction  bool
	offsetRejected bool // so it has probably lost its partitions
}

// protocol is the part of an instance that differs between Kafka's protocol and the native one.
type protocol interface {
	// start gets a producer ID, joins the group, and then calls instance.begin.
	start()
	// takeInputs chooses the next inputs.
	takeInputs(then func(partition uint32, offsets []int64))
	// run writes a transaction's result, ends the transaction, and then calls instance.begin.
	run(*transaction)
}

func (a *application) startInstance() {
	a.running++
	i := &instance{caller: a.newCaller(), app: a, name: fmt.Sprint(a.name, "-", len(a.instances))}
	a.instances = append(a.instances, i)
	i.mishaps, i.id, a.newest = a.mishaps, i.name, i
	if a.kind.native() {
		i.protocol = &nativeInstance{instance: i}
	} else {
		if a.kind.resumes() || a.Chance(2) {
			i.id = a.kind.String() // so it fences the instances that had this ID
		}
		i.protocol = &kafkaInstance{instance: i}
	}
	a.After(0, i.protocol.start)
}

func (i *instance) coordinator() client.Destination {
	return client.TransactionCoordinator(i.id, !i.app.kind.native())
}

// stop ends the process, after a crash or a fatal error. The newest instance is restarted.
func (i *instance) stop() {
	if i.stopped {
		return
	}
	i.notef("%s stops", i.name)
	i.disconnect()
	i.After(i.Between(1e6, 30e6), func() {
		if i.running--; i.app.newest == i && !i.app.finished {
			i.app.startInstance()
		}
	})
}

// adopt starts using a producer ID and epoch, which no other instance may ever have had.
func (i *instance) adopt(id int64, epoch int16) {
	p := core.Producer{ID: core.ProducerID(id), Epoch: epoch}
	if other := i.producers[p]; other != nil && other != i {
		i.Fail("fencing: %s and %s both have producer %v", other.name, i.name, p)
	}
	if !p.ID.Transactional() {
		i.Fail("%s gets producer ID %d, which is not transactional", i.name, id)
	}
	if _, known := i.issuedAt[p.ID]; !known {
		i.issuedAt[p.ID] = i.Clock.Elapsed
		if i.producer.ID != 0 && !i.mayBeRetired(i.producer.ID) {
			i.Count(eventEpochsExhausted)
		}
	}
	if p != i.producer {
		i.producers[p], i.producer, i.sequences, i.scratchSequences = i, p, [2]int32{}, map[*output]int32{}
	}
}

// obsolete reports whether the instance has nothing left to do.
func (i *instance) obsolete() bool { return i.app.finished || i.Healed && i.app.newest != i }

// begin starts the next transaction, often right after the last one so that it meets the last one's
// markers.
func (i *instance) begin() {
	switch {
	case i.stopped:
	case i.obsolete():
		i.stop()
	case !i.Healed && (i.app.inputsUsed >= inputsUnderFaults || i.Chance(3)):
		i.After(i.Between(0, i.app.thinkTime), i.begin)
	default:
		i.protocol.takeInputs(func(partition uint32, offsets []int64) {
			t := &transaction{result: i.resultFor(partition, offsets), afterHealing: i.Healed,
				knownAborted: i.abortedEpochs[i.producer]}
			t.offsets = slices.Repeat([]int64{-1}, len(t.batches))
			t.attempts = append(t.attempts, t)
			i.notef("%s begins %v as %v", i.name, t.result, i.producer)
			i.latest[i.producer], i.inTransaction = t, true
			if i.happens(i.operatorAbort) {
				i.After(i.Between(0, 3*i.stepTime()), i.abortOpenTransaction)
			}
			i.chooseScratch()
			i.protocol.run(t)
		})
	}
}

// nextOffsets returns the next one or two inputs of a consumer group's member.
func (i *instance) nextOffsets() (partition uint32, offsets []int64) {
	partition = uint32(i.Random.IntN(2))
	from := i.positions[partition]
	return partition, []int64{from, from + 1}[:1+i.Random.IntN(2)]
}

// resultFor makes up a result with up to two batches for each output partition. A client that
// reuses sequences has one batch in flight per partition, and may send an aborted result again.
func (i *instance) resultFor(partition uint32, offsets []int64) *result {
	batchesMax := 2
	if i.app.kind == kafkaReusing {
		if batchesMax = 1; i.aborted != nil && i.Chance(2) {
			return i.aborted
		}
	}
	r := &result{app: i.app, number: len(i.results), partition: partition, inputs: offsets}
	for len(r.batches) == 0 {
		for _, o := range i.outputs {
			for range i.Random.IntN(batchesMax + 1) {
				r.addBatch(o)
			}
		}
	}
	i.results, i.app.results = append(i.results, r), append(i.app.results, r)
	return r
}

// batchSender prepares the request for one batch, and reports what happens to it.
type batchSender func(b *resultBatch, sent proto.Batch, acked func(offset int64),
	outOfOrder func() verdict) *exchange

// produce sends a result's batches all at once, together with any other requests of the
// transaction. It calls then when all of them have ended.
func (i *instance) produce(t *transaction, prepare batchSender, others []*exchange, then func(ok bool)) {
	if i.scratch != nil {
		others = append(others, i.writeScratch(t, prepare))
	}
	exchanges, ended, ok := others, make([]bool, len(t.batches)), true
	left := len(others) + len(t.batches)
	finish := func(v verdict) {
		if ok, left = ok && v == succeeded, left-1; left == 0 {
			then(ok)
		}
	}
	for _, x := range others {
		x.done = finish
	}
	for n, b := range t.batches {
		sent, sequence := slices.Clone(b.batch), &i.sequences[b.output.Number]
		sent.SetProducer(int64(i.producer.ID), i.producer.Epoch, *sequence)
		*sequence += sent.Count()
		overtook := false // the previous batch was unfinished when this one was last sent
		x := prepare(b, sent, func(offset int64) { t.acked(n, offset) }, func() verdict {
			if overtook {
				return transient
			}
			i.Count(eventSequenceRejected)
			return rejected
		})
		send := x.send
		x.send = func(c *connection, finish func(verdict)) {
			overtook = n > 0 && t.batches[n-1].output == b.output && !ended[n-1]
			send(c, finish)
		}
		x.done = func(v verdict) {
			if ended[n] = true; v != succeeded {
				*sequence -= sent.Count()
			}
			if v == rejected {
				i.Count(eventWriteRejected)
			}
			finish(v)
		}
		exchanges = append(exchanges, x)
	}
	for _, x := range exchanges {
		x.mayGiveUp = true
		i.call(x)
	}
}

// staged runs when all of a transaction's writes have succeeded. An operator may now reset or delete
// the group. That waits for the transaction, so a change that finishes first proves an abort.
func (i *instance) staged(t *transaction, end func()) {
	a := i.app
	t.stagedBeforeChange = t.stagedBeforeChange || a.change == groupUnchanged
	if a.finished || !i.FaultsOn || !i.happens(i.groupChange) {
		end()
		return
	}
	a.changeGroup(func() {
		if !t.commitRequested && !t.uncertain {
			t.setAborted()
		}
	})
	i.After(i.Between(0, world.Pick(i.World, 4*i.stepTime(), 40*i.stepTime(), 3e9)), end)
}

// requestCommit records that the transaction may be committed from now on.
func (i *instance) requestCommit(t *transaction) {
	t.commitRequested = true
	i.app.inputsUsed += len(t.inputs)
}

// ended records the outcome that the coordinator has reported.
func (i *instance) ended(t *transaction, committed bool) {
	i.notef("%s: %v is committed: %v", i.name, t.result, committed)
	if t.scratch != nil && t.scratch.Topic.Deleted {
		i.Count(EventEndedAfterDeletion)
	}
	if i.inTransaction, t.endedAt = false, i.Clock.Elapsed; !committed {
		i.Count(eventAbort)
		i.aborted = t.result
		t.setAborted()
		return
	}
	if i.Count(EventCommit); i.app.change != groupUnchanged {
		i.Count(eventCommitAfterChange)
	}
	i.aborted = nil
	t.setCommitted()
	i.positions[t.partition] = slices.Max(t.inputs) + 1
	i.app.finished = i.app.finished || t.afterHealing
}

// mustRejoin reports whether an aborted transaction ends the instance. After healing, an abort means
// that the instance has lost its partitions or has the wrong sequences, and only a restart helps.
// Before that, an instance may ignore a rejected offset and continue as a zombie.
func (i *instance) mustRejoin() bool {
	return i.app.kind != nativeQueue && (i.Healed || i.offsetRejected && i.Chance(2))
}
