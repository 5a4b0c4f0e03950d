package segment

import (
	"errors"
	"path"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

func lostStatePath(id core.PartitionID) string {
	return path.Join(fixtureIdentity(id).dir(), LostStateName)
}

func (r *fixture) acceptLostState(id core.PartitionID) {
	r.t.Helper()
	if err := format.WriteFile(r.fs, lostStatePath(id), nil, true); err != nil {
		r.t.Fatal(err)
	}
}

// loseState removes the state files, and accepts the loss if there is no other replica.
func (x *transactionLog) loseState() {
	if x.remove(format.StateExtension); x.logOptions().OnlyReplica {
		x.acceptLostState(replicaID)
	}
}

func TestCompactedLogWithoutItsStateOpensOnlyOnceTheLossIsAccepted(t *testing.T) {
	x := newTransactionLog(t, 1, func(o *storeFixtureOptions) { compactedSegments(o); o.log.OnlyReplica = true })
	x.spreadRuns()
	x.compact()
	for range 2 { // accepting one loss does not accept the next
		x.reboot(true, func() {
			x.remove(format.StateExtension)
			x.start()
			_, err := x.store.OpenLog(fixtureIdentity(replicaID), x.logOptions(), x)
			if !errors.Is(err, errCompactedStateMissing) || !strings.Contains(err.Error(), lostStatePath(replicaID)) {
				t.Fatalf("opening the log returned %v, want an error that names the file to create", err)
			}
			x.fs = x.fs.Kill(1)
			x.loseState()
		})
		x.checkAll()
		x.roll(3)
		x.reboot(true, func() {})
	}
}

func TestUnreadableStateFilesAreNotLost(t *testing.T) {
	x := newTransactionLog(t, 1, compactedSegments)
	x.spreadRuns()
	x.compact()
	x.kill(1)
	x.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "*" + format.StateExtension, Count: -1})
	q := []LogRequest{{Identity: fixtureIdentity(replicaID), Options: x.logOptions(), Owner: x}}
	if x.store.OpenLogs(q); !errors.Is(q[0].Err, errCompactedStateMissing) || !q[0].Unopened().Temporary() {
		t.Fatalf("opening the log returned %v, want a missing state that is retried", q[0].Err)
	}
}

func TestReplicaRemembersItsLostStateUntilItIsRepaired(t *testing.T) {
	x := newTransactionLog(t, 1, compactedSegments)
	x.spreadRuns()
	x.compact()
	x.reboot(true, x.loseState)
	x.roll(3)
	if x.reboot(true, func() {}); len(x.files(format.StateExtension)) == 0 {
		t.Fatal("no new state file was written")
	}
	if !x.log.HasLostState() {
		t.Error("the new state file hides the loss")
	}
}
