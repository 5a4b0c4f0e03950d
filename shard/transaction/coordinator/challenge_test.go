package coordinator_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func TestAClientThatCannotRetryIsChallengedOnlyOnAConnectionThatItHasLeft(t *testing.T) {
	w := newWorld(t, "app")
	opened := func(c command, at int64) command {
		c.Origin.Opened = at
		return c
	}
	w.ok(w.add(1, w.a))
	w.wait(time.Second)
	second := w.Clock.Monotonic()
	w.wait(time.Second)
	w.ok(opened(w.add(3), w.Clock.Monotonic()))
	w.expect(opened(w.endOld(2, false), second), proto.CodeTransactionBusy)

	// The connection may be older than the coordinator.
	w.wait(time.Second)
	w.crash()
	w.ok(opened(w.endOld(4, true), second))
}

func TestAListCanReportHowLongAnIDHasBeenIdle(t *testing.T) {
	w := newWorld(t, "app")
	w.ok(w.add(1, w.a))
	w.ok(w.endOld(1, true))
	w.wait(3 * time.Second)
	for _, idleAges := range []bool{false, true} {
		if info := w.ok(command{Op: mail.TransactionList, IdleAges: idleAges}).Transactions[0]; (info.AgeMs >= 2000) != idleAges {
			t.Errorf("IdleAges=%v: the age is %d ms", idleAges, info.AgeMs)
		}
	}
}
