package segment

import (
	"errors"
	"path"
	"testing"

	"github.com/pulsemq/pulsemq/segment/format"
)

// A log that is postponed for lack of memory is scanned twice, but its files can be quarantined only once.
func TestADiscardedReplicaOpensAfterItsScanWasPostponed(t *testing.T) {
	r := newReplica(t, nil)
	r.lead(1)
	other := r.create(18)
	other.append(1, 10)
	r.settle()
	held := format.QuarantinedFramesPath(replicaID, 1)
	if err := errors.Join(r.fs.MakeDir(path.Dir(held)), format.WriteFile(r.fs, held, []byte("corrupt"), true),
		format.WriteFile(r.fs, format.DiscardPath(replicaID), nil, true)); err != nil {
		t.Fatal(err)
	}
	r.kill(1)
	r.store.options.RecoveryBytes = logFrameCost // the second log doesn't fit, which also postpones the third
	list := []LogRequest{
		{Identity: fixtureIdentity(fillerID), Options: r.options.log, Owner: r.filler},
		{Identity: fixtureIdentity(other.id), Options: r.options.log, Owner: other},
		{Identity: fixtureIdentity(replicaID), Options: r.logOptions(), Owner: r},
	}
	if opened := r.store.openSome(list); opened != 1 {
		t.Fatalf("%d logs were opened at once, want 1", opened)
	}
	if r.store.OpenLogs(list[1:]); list[2].Err != nil {
		t.Fatal(list[2].Err)
	}
	if l := list[2].Log; l.LastIndex() != 0 || !l.Suspect() {
		t.Errorf("index %d, suspect %t; want an empty suspect replica", l.LastIndex(), l.Suspect())
	}
}
