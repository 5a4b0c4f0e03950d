package coordinator_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// initializeAs is an initialization by a principal with a quota.
func initializeAs(principal string, idsMax int) command {
	c := initialize(1)
	c.Owner = mail.IDOwner{Principal: principal, IDsMax: idsMax}
	return c
}

func TestOneUserLeavesTransactionalIDsToOthers(t *testing.T) {
	w := newWorld(t, "app")
	w.machine().Options.TransactionalIDMemoryBytes = 64 << 10 * core.TransactionsPartitions
	guests, billing := w.neighbors("guest-", 300), w.neighbors("billing-", 5)
	if rejected := w.initializeAll(guests[:100], initializeAs("user:guest", 0)); rejected == 0 {
		t.Fatal("the guest was never rejected")
	}
	if rejected := w.initializeAll(billing, initializeAs("user:billing", 0)); rejected > 0 {
		t.Fatalf("%d IDs of another user were rejected", rejected)
	}
	// The guest's later IDs replace its own, although billing's become the oldest.
	for _, ids := range [][]string{guests[100:200], guests[200:]} {
		if w.wait(2 * time.Minute); w.initializeAll(ids, initializeAs("user:guest", 0)) == len(ids) {
			t.Fatal("the guest's idle IDs did not make room for its new ones")
		}
	}
	for _, id := range billing {
		w.ok(on(id, command{Op: mail.TransactionDescribe}))
	}
}

func TestTheQuotaOnTransactionalIDs(t *testing.T) {
	w := newWorld(t, "app")
	ids, limited := w.neighbors("sink-", 6), initializeAs("user:sink", 3*core.TransactionsPartitions)
	if rejected := w.initializeAll(ids[:5], limited); rejected != 2 {
		t.Fatalf("%d of 5 IDs were rejected, want those above the coordinator's 3", rejected)
	}
	w.ok(on(ids[0], limited)) // an existing ID can always be initialized again
	w.ok(on(ids[4], initializeAs("user:other", 1)))

	w.wait(2 * time.Minute)
	w.ok(on(ids[5], limited))
	w.expect(on(ids[1], command{Op: mail.TransactionDescribe}), proto.CodeUnknownTransaction)
	w.ok(on(ids[2], command{Op: mail.TransactionDescribe}))
	w.describe()
}
