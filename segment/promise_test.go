package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// Store.Promise calls its callback only once the promise is durable.
func TestPromiseIsDurableBeforeItsCallback(t *testing.T) {
	r := newReplica(t, nil)
	r.settle()
	r.promise(7)
	r.powerCut()
	if got := r.log.Promise(); got != (Promise{Epoch: 7, Leader: 1}) {
		t.Fatalf("the start found %+v", got)
	}
}

func TestPromiseOfAnEmptyLogLasts(t *testing.T) {
	for name, event := range map[string]func(*fixtureReplica){
		"recycling":  func(r *fixtureReplica) { r.recycle(5) },
		"clean stop": func(r *fixtureReplica) { r.restart(); r.recycle(5) },
		"more shards": func(r *fixtureReplica) {
			r.options.dataDir.Shards, r.options.shard = 3, core.ShardOf(replicaID, 3)
		},
	} {
		r := newReplica(t, nil)
		r.promise(4)
		event(r)
		if r.powerCut(); r.log.Promise() != (Promise{Epoch: 4, Leader: 1}) {
			t.Errorf("%s: %+v is left", name, r.log.Promise())
		}
	}
}

func TestReplicaAppendsOnlyWhileItLeads(t *testing.T) {
	for name, end := range map[string]func(*fixtureReplica){
		"promise":    func(r *fixtureReplica) { r.promise(8) },
		"resign":     func(r *fixtureReplica) { r.store.StepDown(r.log) },
		"power cut":  (*fixtureReplica).powerCut,
		"clean stop": (*fixtureReplica).restart,
	} {
		r := newReplica(t, nil)
		r.lead(7)
		r.write(1, 10)
		end(r)
		r.tick(1e9)
		for _, err := range []error{r.tryAppend(10), r.store.SetLogStart(r.log, 1)} {
			if !errors.Is(err, ErrNotLeader) || r.log.Term() != 7 || r.log.LastIndex() != 2 {
				t.Errorf("%s: %v, term %d, index %d", name, err, r.log.Term(), r.log.LastIndex())
			}
		}
	}
}

func TestReplicaWithoutFsyncIsSuspectIfItsDirectoryIsRemovedAfterACrash(t *testing.T) {
	r := newReplica(t, func(o *storeFixtureOptions) {
		o.log.Durability, o.store.BootID = core.DurabilityBatch, "first"
	})
	r.lead(1)
	r.write(1, 10)
	r.write(2, core.DirectWriteBytesMin) // the second bypasses the journal, because the segment exists by then
	r.write(1, 10)
	r.kill(1)
	if err := removeDir(r.fs, r.log.id.dir()); err != nil {
		t.Fatal(err)
	}
	r.reopen()
	if r.settle(); r.log.EndOffset() != 2 || !r.log.Suspect() {
		t.Fatalf("the log ends at %d; suspect: %t", r.log.EndOffset(), r.log.Suspect())
	}
}

func TestSuspectUntilTrusted(t *testing.T) {
	r := newReplica(t, func(o *storeFixtureOptions) {
		o.log.Durability, o.store.BootID = core.DurabilityBatch, "first"
	})
	expect := func(after string, want bool) {
		t.Helper()
		if r.settle(); r.log.Suspect() != want {
			t.Fatalf("after %s: suspect is %t", after, !want)
		}
	}
	r.lead(1)
	r.recycle(5)
	r.kill(1)
	r.reopen()
	expect("the end of the process", false)
	r.options.store.BootID = "second"
	r.restart()
	expect("a clean stop and a boot", false)
	r.options.store.BootID = "third"
	r.powerCut()
	r.kill(1)
	r.reopen()
	expect("a power cut and a start that was cut short", true)
	r.restart()
	expect("a clean stop", true)
	r.lead(2)
	r.write(1, 10)
	r.store.ClearSuspect(r.log)
	expect("Trust", false)
	r.powerCut() // under the same boot id, to see what was durable
	if expect("a start", false); r.log.EndOffset() != 1 {
		t.Fatal("it was trusted for what was not durable")
	}
	r.options.store.BootID, r.options.log.Durability = "fourth", core.DurabilitySync
	r.powerCut()
	expect("a power cut under a sync topic", false)
}
