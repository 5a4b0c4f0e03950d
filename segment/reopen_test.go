package segment

import (
	"bytes"
	"errors"
	"log/slog"
	"path"
	"strings"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// startWithout finishes a startup during which a log's files can't be opened, and then ends that fault.
func (r *fixture) startWithout(id core.PartitionID, o LogOptions, owner LogOwner) *UnopenedLog {
	r.t.Helper()
	r.fs.Inject(&mem.Fault{Kind: core.DiskOpen, Path: fixtureIdentity(id).dir() + "/*.log", Count: -1})
	q := []LogRequest{{Identity: fixtureIdentity(id), Options: o, Owner: owner}}
	if r.store.OpenLogs(q); !errors.Is(q[0].Err, syscall.EIO) {
		r.t.Fatalf("opening the log returned %v, want EIO", q[0].Err)
	}
	if err := r.hold(); err != nil {
		r.t.Fatal(err)
	}
	r.store.Start()
	r.fs.ClearFaults()
	return q[0].Unopened()
}

// recoverLog runs the steps before Adopt. It returns nil if the attempt fails.
func (r *fixture) recoverLog(u *UnopenedLog, owner LogOwner) (recovered *RecoveredLog) {
	r.t.Helper()
	done := false
	r.store.Reopen(u, owner.Excerpt, func(l *RecoveredLog) { recovered, done = l, true })
	if r.until("the attempt", func() bool { return done }); recovered == nil {
		return nil
	}
	if err := recovered.Restore(owner); err != nil {
		r.t.Fatal(err)
	}
	for recovered.ReplayNext() {
	}
	return recovered
}

// reopenLog returns a log as soon as the store has adopted it.
func (r *fixture) reopenLog(u *UnopenedLog, owner LogOwner) (l *Log) {
	r.t.Helper()
	recovered := r.recoverLog(u, owner)
	if recovered == nil {
		r.t.Fatalf("cannot reopen the log: %v", u.Err)
	}
	r.store.Adopt(recovered, func(adopted *Log) { l = adopted })
	r.until("the adoption", func() bool { return l != nil })
	return l
}

// unopenedFixture returns a running store that could not open quarantinedFixture's partition 17.
func unopenedFixture(t *testing.T, log *slog.Logger) (*fixture, *UnopenedLog, *storeFixtureOwner, []fixtureBatch) {
	r, want := quarantinedFixture(t)
	r.options.said = log
	r.crash(1, dropAll)
	r.open(16)
	o := &storeFixtureOwner{fixture: r, id: 17}
	return r, r.startWithout(17, r.options.log, o), o, want
}

func TestAReopenedLogServesAndStopsCleanly(t *testing.T) {
	r, u, o, want := unopenedFixture(t, nil)
	r.recycleAll(r.owners[16])
	o.log = r.reopenLog(u, o)
	if o.log.StartOffset() != 2 || o.log.DurableOffset() != 5 || o.sum != want[len(want)-1].sum || o.log.Term() != 3 {
		t.Fatalf("got [%d, %d) in term %d, want [2, 5) in term 3 with the state from before",
			o.log.StartOffset(), o.log.DurableOffset(), o.log.Term())
	}
	o.append(1, 100)
	r.settle()
	o.check(2)
	if held := r.quarantinedFiles(); len(held) > 0 {
		t.Fatalf("%v remain", held)
	}
	r.stop()
	r.crash(1, dropAll)
	if again := r.open(17); !r.store.Clean() || again.sum != o.sum {
		t.Fatalf("clean %t, state %d; want a clean shutdown and state %d", r.store.Clean(), again.sum, o.sum)
	}
}

// Each disk operation fails in turn. Nothing is lost if the power fails then, and the next attempt succeeds.
func TestReopeningSurvivesAFailureAtEveryStep(t *testing.T) {
	for step := 0; ; step++ {
		r, u, o, want := unopenedFixture(t, nil)
		r.recycleAll(r.owners[16])
		r.recycleAll(r.owners[16]) // the journal forgets the partition
		fault := r.fs.Inject(&mem.Fault{Skip: step, Count: -1})
		var recovered *RecoveredLog
		r.store.Reopen(u, o.Excerpt, func(l *RecoveredLog) { recovered = l })
		job := r.workers.jobs[len(r.workers.jobs)-1]
		r.workers.jobs = r.workers.jobs[:len(r.workers.jobs)-1]
		job.Run()
		job.Done()
		if r.fs.ClearFaults(); fault.Hits() == 0 {
			if step < 10 || recovered == nil {
				t.Fatalf("the attempt took %d steps, and its last error is %v", step, u.Err)
			}
			return
		}
		if !u.Temporary() {
			t.Fatalf("step %d: %v is not retried", step, u.Err)
		}
		for seed := range uint64(3) {
			r.branch(r.fs.Crash(seed, mem.CrashOptions{})).checkQuarantined(want)
		}
		if r.reopenLog(u, o); o.sum != want[len(want)-1].sum {
			t.Fatalf("step %d: the second attempt has recovered another state", step)
		}
		r.settle()
		r.crash(1, dropAll)
		r.checkQuarantined(want)
	}
}

// unopenedReplica returns a running store that could not open a replica. Only held/ has the replica's promise
// of epoch 2 and its last entries.
func unopenedReplica(t *testing.T, before func(*fixtureReplica)) (*fixtureReplica, *UnopenedLog) {
	r := newReplica(t, nil)
	r.lead(1)
	r.write(2, 70<<10)
	r.write(3, 10)
	r.commitAll()
	r.promise(2)
	r.crash(1, dropAll)
	if before != nil {
		before(r)
	}
	r.filler = r.open(fillerID)
	u := r.startWithout(replicaID, r.logOptions(), r)
	r.recycle(8)
	return r, u
}

func TestReopeningAReplicaSurvivesAPowerCutInEveryTurn(t *testing.T) {
	r, u := unopenedReplica(t, nil)
	r.log = nil
	r.store.Adopt(r.recoverLog(u, r), func(l *Log) { r.log = l })
	for turn := range 10 {
		// The journal's write is lost, but the removal of a file is not.
		c := &fixtureReplica{fixture: r.branch(r.fs.Crash(1, mem.CrashOptions{Data: mem.FateDrop, InFlight: mem.FateDrop, Entries: mem.FateKeep}))}
		if c.reopen(); c.log.Promise().Epoch != 2 || c.log.LastIndex() != 6 || c.log.Suspect() {
			t.Fatalf("turn %d: promise %+v, index %d, suspect %t; want epoch 2 and 6 trusted entries",
				turn, c.log.Promise(), c.log.LastIndex(), c.log.Suspect())
		}
		if turn%2 == 0 {
			r.reap() // runs the workers without a journal write
		} else {
			r.turn()
		}
	}
	if held := r.quarantinedFiles(); r.log == nil || len(held) > 0 {
		t.Fatalf("adopted %t, and %v remain", r.log != nil, held)
	}
	r.lead(3)
	r.write(2, 70<<10)
	r.commitAll()
	sum := r.sum
	r.recycle(8)
	r.powerCut()
	if r.commitAll(); r.sum != sum || r.log.Promise().Epoch != 3 {
		t.Fatalf("state %d, promise %+v; want state %d and epoch 3", r.sum, r.log.Promise(), sum)
	}
}

func TestAReopenedReplicaIsSuspectIfStartupWouldHaveMadeItSo(t *testing.T) {
	for name, before := range map[string]func(*fixtureReplica){
		"the metadata was recovered": func(r *fixtureReplica) { r.store.MarkAllSuspect() },
		"the journal was corrupt":    func(r *fixtureReplica) { r.store.replay.Corruptions++ },
		"its writes were not synced": func(r *fixtureReplica) { r.options.log.Durability = core.DurabilityBatch },
	} {
		r, u := unopenedReplica(t, before)
		if !r.reopenLog(u, r).Suspect() {
			t.Errorf("%s, but the replica is not suspect", name)
		}
		r.settle()
		if r.powerCut(); !r.log.Suspect() {
			t.Errorf("%s, but the replica is not suspect after a power cut", name)
		}
	}
	// The file in held/ has the suspect flag only if the replica has a promise, which the corruption may have destroyed.
	for corruptions := range 2 {
		r := &fixtureReplica{fixture: newFixture(t, nil)}
		r.serve(replicaID)[0].append(1, 100<<10)
		r.settle()
		r.crash(1, dropAll)
		r.store.replay.Corruptions = corruptions
		u := r.startWithout(replicaID, r.logOptions(), r)
		if got := r.reopenLog(u, r).Suspect(); got != (corruptions > 0) {
			t.Errorf("with %d corruptions in the journal, a replica without a promise is suspect: %t", corruptions, got)
		}
	}
}

// A replacement fails at each of its steps. If it has moved any files, the replica that opens is suspect.
func TestAReplicaCanBeReopenedAfterAFailedReplacement(t *testing.T) {
	emptied := 0
	for step := 0; ; step++ {
		r, u := unopenedReplica(t, nil)
		fault := r.fs.Inject(&mem.Fault{Skip: step, Count: -1})
		_, err := r.store.quarantineReplica(u.id, 1)
		if r.fs.ClearFaults(); fault.Hits() == 0 {
			if err != nil || emptied == 0 {
				t.Fatalf("error %v; %d failures left an empty replica", err, emptied)
			}
			return
		}
		if r.log = r.reopenLog(u, r); r.log.LastIndex() < 6 {
			if emptied++; !r.log.Suspect() {
				t.Fatalf("step %d: the replica has lost entries, but is not suspect", step)
			}
		}
		r.settle()
		if marked, _ := fileExists(r.fs, suspectMarkerPath(replicaID)); marked {
			t.Fatalf("step %d: the suspect marker remains", step)
		}
	}
}

// The journal still has the old generation, and a restart would discard the frames of a lower one.
func TestReopeningAfterAFailedReplacementKeepsTheGeneration(t *testing.T) {
	r := newReplica(t, nil)
	r.lead(1)
	r.write(2, 70<<10)
	r.commitAll()
	for range 4 { // each restart raises the generation
		r.restart()
	}
	r.recycle(8)
	generation := r.log.Generation()
	r.crash(1, dropAll)
	r.filler = r.open(fillerID)
	u := r.startWithout(replicaID, r.logOptions(), r)
	r.until("saving the journal data", func() bool { r.tick(1e9); return r.store.CanReopen() })
	if _, err := r.store.quarantineReplica(u.id, 1); err != nil {
		t.Fatal(err)
	}
	if got := r.reopenLog(u, r).Generation(); got <= generation {
		t.Errorf("got generation %d, want more than %d", got, generation)
	}
}

// An interrupted replacement may leave a directory that looks complete, because the journal knows nothing else.
func TestASuspectMarkerAppliesToAReopenedReplica(t *testing.T) {
	r, u := unopenedReplica(t, nil)
	if err := markSuspect(r.fs, replicaID); err != nil {
		t.Fatal(err)
	}
	if !r.reopenLog(u, r).Suspect() { // the next startup would find the marker by itself
		t.Fatal("the replica is not suspect")
	}
	if r.powerCut(); !r.log.Suspect() {
		t.Fatal("the replica is not suspect after a power cut")
	}
}

func TestReopeningWaitsForRoomOnTheDisk(t *testing.T) {
	r, want := quarantinedFixture(t)
	r.kill(1)
	fill := func() {
		total, free, _ := r.fs.Space()
		r.fs.SetCapacity(total - free)
	}
	fill()
	o := &storeFixtureOwner{fixture: r, id: 17}
	u := r.startWithout(17, r.options.log, o)
	if r.tick(5e9); r.store.CanReopen() {
		t.Fatal("the log may be reopened, although held/ lacks its journal data")
	}
	r.fs.SetCapacity(1 << 50)
	r.until("saving the journal data", func() bool { r.tick(1e9); return r.store.CanReopen() })
	// The disk fills up at each write in turn. Recovery rewrites the segment's end before it adds the frames in held/.
	for skip := 0; !strings.Contains(u.Err.Error(), "cannot restore its saved journal data"); skip++ {
		r.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "topics/*", Err: core.ErrDiskFull, Skip: skip, Count: -1})
		if r.recoverLog(u, o) != nil {
			t.Fatalf("the log was recovered on a disk that is full from write %d on", skip)
		}
		if r.fs.ClearFaults(); !errors.Is(u.Err, core.ErrDiskFull) || !u.Temporary() {
			t.Fatalf("write %d: got %v, want a temporary failure for the full disk", skip, u.Err)
		}
	}
	r.reopenLog(u, o)
	r.settle()
	r.crash(1, dropAll)
	r.checkQuarantined(want)
}

func TestAShutdownDuringAReopeningIsNotClean(t *testing.T) {
	for _, claimed := range []bool{false, true} {
		r, u, o, want := unopenedFixture(t, nil)
		recovered := r.recoverLog(u, o)
		if !claimed {
			r.store.Stop()
		}
		r.store.Adopt(recovered, func(*Log) { t.Error("a log was added during the shutdown") })
		r.stop()
		if r.crash(1, dropAll); r.store.Clean() {
			t.Errorf("claimed %t: the shutdown is clean", claimed)
		}
		r.checkQuarantined(want)
	}
}

func TestTheRemovalOfHeldFilesIsRetried(t *testing.T) {
	r, u, o, _ := unopenedFixture(t, nil)
	fault := r.fs.Inject(&mem.Fault{Kind: core.DiskRemove, Path: format.QuarantinedFramesDir + "/*", Count: 3})
	r.reopenLog(u, o)
	for range 5 {
		r.tick(1e9)
	}
	if held := r.quarantinedFiles(); fault.Hits() != 3 || len(held) > 0 {
		t.Fatalf("after %d failures, %v remain", fault.Hits(), held)
	}
}

func TestAttemptsToReopenRepeatNoLogLine(t *testing.T) {
	heard := &surface{}
	r, u, o, _ := unopenedFixture(t, slog.New(heard))
	heard.text.Reset()
	state := path.Join(fixtureIdentity(17).dir(), format.SegmentName(0, 1)+format.StateExtension)
	if err := format.WriteFile(r.fs, state, []byte("corrupt"), true); err != nil {
		t.Fatal(err)
	}
	r.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "topics/*", Count: -1})
	var first string
	for attempt := range 3 {
		if r.recoverLog(u, o) != nil {
			t.Fatal("the attempt has succeeded")
		}
		if attempt == 0 {
			first = heard.text.String()
		}
	}
	if all := heard.text.String(); !strings.Contains(first, "a state file is corrupt") || all != first {
		t.Fatalf("the first attempt logged:\n%s\nall three logged:\n%s", first, all)
	}
}

func TestOnlyDiskErrorsAreTemporary(t *testing.T) {
	r, u, o, _ := unopenedFixture(t, nil)
	r.patch(r.quarantinedFiles()[0], 0, bytes.Repeat([]byte{0xff}, 16))
	if r.recoverLog(u, o) != nil || u.Temporary() || !errors.Is(u.Err, format.ErrQuarantinedFile) {
		t.Fatalf("got %v, temporary %t; want a corrupt file that is not retried", u.Err, u.Temporary())
	}
}

// The log's first segments are gone, so it can't be opened without a state file.
func TestAnUnreadableStateFileIsATemporaryFailure(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log.SegmentBytes, o.log.RetentionBytes, o.store.StateBytes = 128<<10, 300<<10, 64<<10
	})
	o := r.serve(16)[0]
	for range 12 {
		o.append(1, 100<<10)
		r.settle()
		r.tick(1e9)
	}
	r.kill(1)
	again := &storeFixtureOwner{fixture: r, id: 16}
	u := r.startWithout(16, r.options.log, again)
	r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "*" + format.StateExtension, Count: -1})
	if r.recoverLog(u, again) != nil || !errors.Is(u.Err, ErrStateMissing) || !u.Temporary() {
		t.Fatalf("got %v, temporary %t; want a missing state that is retried", u.Err, u.Temporary())
	}
	r.fs.ClearFaults()
	if r.reopenLog(u, again); !again.restored || again.sum != o.sum {
		t.Fatalf("restored %t, state %d; want state %d from a state file", again.restored, again.sum, o.sum)
	}
}

func TestADiskErrorMakesAReplicaReplaceableOnlyIfItLastsOutsideOfAnOutage(t *testing.T) {
	for _, outage := range []bool{false, true} {
		r, u := unopenedReplica(t, nil)
		r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Count: -1})
		if outage {
			r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: format.IdentityPath, Count: -1})
		}
		for waited := int64(0); waited <= suspect.ConfirmNanos; waited += 5e9 {
			if u.Replaceable() {
				t.Fatalf("outage %t: the replica may be replaced after %d s", outage, waited/1e9)
			}
			r.recoverLog(u, r)
			r.tick(5e9)
		}
		if u.Corrupt == nil || u.Replaceable() == outage {
			t.Errorf("outage %t: after %v, the replica may be replaced: %t", outage, u.Err, u.Replaceable())
		}
	}
}
